#!/usr/bin/env bash
# Go 1.26.8: "go version" does not recognize a binary for aix/ppc64 that Go has linked with -s, although it reads
# such a binary for Linux. On AIX, -s also saves nothing over -w. The symbols and the build information stay in
# the file, and only the XCOFF header says that there are no symbols. Go's own reader refuses such a header.
#
# Seen:
#   linux/ppc64le -s: go1.26.8
#   aix/ppc64 -w: go1.26.8
#   aix/ppc64 -s: could not read Go build info from program: unrecognized file format
#   bytes that -s saves over -w on AIX: 0
#   symbols that the header counts: 0
#   a symbol's name is still in the file: yes
#
# So the Makefile links the binary for AIX without -s. It needs Go, which fetches this version if it is another one.
set -euo pipefail
export GOTOOLCHAIN=go1.26.8 CGO_ENABLED=0 GOFLAGS=-trimpath
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
printf 'package main\n\nfunc main() {}\n' >main.go
go mod init finding 2>/dev/null

# try TARGET FLAG builds the program, and prints what "go version" makes of it.
try() {
	rm -f program
	GOOS=${1%/*} GOARCH=${1#*/} go build -ldflags "$2" -o program .
	echo "$1 $2: $(go version program 2>&1 | sed 's/^program: //')"
}

{
	try linux/ppc64le -s
	try aix/ppc64 -w
	size=$(stat -c %s program)
	try aix/ppc64 -s
	echo "bytes that -s saves over -w on AIX: $((size - $(stat -c %s program)))"
	# The count is the last field of the 24 bytes of a 64-bit header.
	echo "symbols that the header counts: $(($(od -An -tu4 --endian=big -j20 -N4 program)))"
	echo "a symbol's name is still in the file: $(grep -aqF runtime.buildVersion.str program && echo yes || echo no)"
} | tee seen
diff - seen <<'END'
linux/ppc64le -s: go1.26.8
aix/ppc64 -w: go1.26.8
aix/ppc64 -s: could not read Go build info from program: unrecognized file format
bytes that -s saves over -w on AIX: 0
symbols that the header counts: 0
a symbol's name is still in the file: yes
END

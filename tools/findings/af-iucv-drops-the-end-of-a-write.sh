#!/usr/bin/env bash
# Linux 6.1.176 (Debian 12, s390x): on a stream socket of AF_IUCV with the HiperSockets transport, a write that is larger than
# one frame of the device returns its full length, but only that frame arrives. The rest is lost without an error, and the next
# write follows as if nothing were missing. SO_MSGSIZE tells what fits. The device here is the loopback device, with an MTU of 65536.
#
# Seen:
#   SO_MSGSIZE is 65418
#   wrote 65418 and 4, read 65422, ending in "next"
#   wrote 66000 and 4, read 65422, ending in "next"
#
# So platform/iucv writes at most 32 KiB at a time.
# Run it on Debian 12. It needs Go and qemu-system-s390x, and takes a minute.
set -euo pipefail
kernel=6.1.0-50-s390x
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
# shellcheck disable=SC2016 # apt's own variables
apt-get indextargets --format 'deb $(REPO_URI) $(RELEASE) main' 'Created-By: Packages' 'Origin: Debian' | sort -u >sources.list
mkdir -p lists/partial root
apt=(apt-get -qq -o APT::Architecture=s390x -o APT::Architectures=s390x -o "Dir::State::lists=$dir/lists" -o "Dir::Cache=$dir"
	-o "Dir::Etc::SourceList=$dir/sources.list" -o Dir::Etc::SourceParts=- -o APT::Sandbox::User=root -o Acquire::Languages=none)
"${apt[@]}" update
"${apt[@]}" download "linux-image-$kernel=6.1.176-1"
dpkg-deb --fsys-tarfile linux-image-*.deb | tar -x --wildcards './boot/vmlinuz-*' '*/af_iucv.ko'
cp "lib/modules/$kernel/kernel/net/iucv/af_iucv.ko" root/

cat >main.go <<'GO'
package main

import (
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

func main() {
	module, _ := os.ReadFile("/af_iucv.ko")
	unix.InitModule(module, "")
	lo, _ := unix.NewIfreq("lo")
	lo.SetUint16(unix.IFF_UP)
	unix.IoctlIfreq(must(unix.Socket(unix.AF_INET, unix.SOCK_DGRAM, 0)), unix.SIOCSIFFLAGS, lo)
	// On the loopback device, the answer to a connect arrives only if it is sent again with an Ethernet type.
	packets := must(unix.Socket(unix.AF_PACKET, unix.SOCK_RAW, unix.ETH_P_ALL))
	unix.Bind(packets, &unix.SockaddrLinklayer{Protocol: unix.ETH_P_ALL, Ifindex: 1})
	go func() {
		for frame := make([]byte, 1<<17); ; {
			if n, _ := unix.Read(packets, frame); n > 14 && frame[12] == 0 {
				frame[12], frame[13] = 0xfb, 0xfb
				unix.Write(packets, frame[:n])
			}
		}
	}()
	listener := bound("SERVER")
	unix.Listen(listener, 5)
	experiment(listener)
	time.Sleep(time.Second)
	unix.Reboot(unix.LINUX_REBOOT_CMD_POWER_OFF)
}

// A user id of zeros selects the HiperSockets transport on the loopback device.
func address(name string) *unix.SockaddrIUCV {
	return &unix.SockaddrIUCV{UserID: string(make([]byte, 8)), Name: name}
}

func bound(name string) int {
	fd := must(unix.Socket(unix.AF_IUCV, unix.SOCK_STREAM, 0))
	return must(fd, unix.Bind(fd, address(name)))
}

func connect() int {
	for {
		fd := bound("")
		if err := unix.Connect(fd, address("SERVER")); err != unix.EINTR {
			return must(fd, err)
		}
	}
}

func accept(listener int) int {
	fd, _, err := unix.Accept(listener)
	return must(fd, err)
}

func must(n int, err error) int {
	if err != nil {
		panic(err)
	}
	return n
}

func experiment(listener int) {
	for i, size := range []int{65418, 66000} {
		client := connect()
		server := accept(listener)
		if i == 0 {
			const soMsgSize = 0x800
			fmt.Println("seen: SO_MSGSIZE is", must(unix.GetsockoptInt(client, unix.SOL_IUCV, soMsgSize)))
		}
		first, second := must(unix.Write(client, make([]byte, size))), must(unix.Write(client, []byte("next")))
		unix.Close(client)
		buffer, total := make([]byte, 1<<17), 0
		for n := 1; n > 0; total += n {
			n = must(unix.Read(server, buffer[total:]))
		}
		fmt.Printf("seen: wrote %d and %d, read %d, ending in %q\n", first, second, total, buffer[total-4:total])
	}
}
GO
go mod init finding 2>/dev/null
go get golang.org/x/sys@v0.49.0 2>/dev/null
GOARCH=s390x CGO_ENABLED=0 go build -trimpath -o root/init .
# An archive in cpio's format "newc".
for file in af_iucv.ko init; do
	size=$(stat -c %s "root/$file")
	printf '070701'; printf '%08x' 0 $((0100755)) 0 0 1 0 "$size" 0 0 0 0 $((${#file} + 1)) 0; printf '%s\0' "$file"
	head -c $((-(111 + ${#file}) & 3)) /dev/zero; cat "root/$file"; head -c $((-size & 3)) /dev/zero
done >initrd
timeout 300 qemu-system-s390x -cpu max -m 512 -nodefaults -display none -serial file:console -no-reboot \
	-kernel "boot/vmlinuz-$kernel" -initrd initrd -append 'console=ttysclp0 quiet panic=-1' || true
tr -d '\r' <console | sed -n 's/^seen: //p' | tee seen
diff - seen <<'END' || { tail -n 30 console; exit 1; }
SO_MSGSIZE is 65418
wrote 65418 and 4, read 65422, ending in "next"
wrote 66000 and 4, read 65422, ending in "next"
END

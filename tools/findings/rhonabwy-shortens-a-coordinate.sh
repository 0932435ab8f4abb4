#!/usr/bin/env bash
# rhonabwy 1.1.11 (Debian 12), the library below the OpenID provider glewlwyd: if a coordinate of a P-256 key begins
# with a zero byte, the JSON Web Key leaves that byte out. One key in 128 is like that. RFC 7518, 6.2.1.2, asks for
# the full size, so strict clients such as go-jose refuse the provider's keys, and nobody can log in.
#
# Seen: "x" has 42 characters. For other keys it has 43.
#
# So TestOIDC_Glewlwyd takes no such key. An administrator gives the provider another one.
# Run it on Debian 12. It needs openssl, and the libraries of curl and GnuTLS.
set -euo pipefail
version=1.1.11-1

dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
apt-get -qq -o APT::Sandbox::User=root download {rnbyc,librhonabwy1.1}="$version" \
	liborcania2.3 libyder2.0 libulfius2.7 libjansson4 libmicrohttpd12
for deb in *.deb; do dpkg-deb -x "$deb" .; done
LD_LIBRARY_PATH=$(printf '%s:' "$PWD"/usr/lib/*-linux-gnu)
export LD_LIBRARY_PATH

# length_of_x PATTERN: makes a key whose x begins with a byte that matches, and prints the length of "x" in its JWK.
length_of_x() {
	while :; do
		openssl ecparam -name prime256v1 -genkey -noout | openssl pkey -pubout -out key.pem
		first=$(openssl pkey -pubin -in key.pem -outform DER | tail -c 64 | od -An -N1 -tu1)
		if grep -Eq "^ *$1\$" <<<"$first"; then break; fi
	done
	usr/bin/rnbyc -j -f key.pem | sed -n 's/.*"x": *"\([^"]*\)".*/\1/p' | tr -d '\n' | wc -c
}

usual=$(length_of_x '[1-9][0-9]*') short=$(length_of_x 0)
echo "rhonabwy $version: x has $usual characters, and $short if its first byte is 0"
[ "$usual" = 43 ] && [ "$short" -lt 43 ] && [ "$short" -gt 0 ]

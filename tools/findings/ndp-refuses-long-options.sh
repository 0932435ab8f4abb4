#!/usr/bin/env bash
# github.com/mdlayher/ndp v1.1.0: ParseMessage refuses a valid neighbour advertisement if it has
# an option that the library does not know, and that option is 256 bytes or longer. RFC 4861,
# section 4.6, allows 2,040 bytes, and section 4.4 tells a receiver to ignore what it does not
# know. The signature of Secure Neighbour Discovery (RFC 3971) is that long with a key of 2,048 bits.
#
# Seen, with the option type 253, which RFC 4727 keeps for experiments:
#   248 bytes: <nil>
#   256 bytes: ndp: failed to unmarshal neighbor advertisement: failed to parse message
#
# So ip.sh reads these packets itself (platform/netif/frames.go). It needs Go.
set -euo pipefail
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"

cat >main.go <<'GO'
package main

import (
	"fmt"
	"net/netip"

	"github.com/mdlayher/ndp"
)

func main() {
	for _, size := range []int{248, 256} {
		packet, err := ndp.MarshalMessage(&ndp.NeighborAdvertisement{TargetAddress: netip.MustParseAddr("2001:db8::1")})
		if err != nil {
			panic(err)
		}
		option := make([]byte, size)
		option[0], option[1] = 253, byte(size/8)
		_, err = ndp.ParseMessage(append(packet, option...))
		fmt.Printf("%d bytes: %v\n", size, err)
	}
}
GO
go mod init finding 2>/dev/null
go get github.com/mdlayher/ndp@v1.1.0
go run . | tee seen
diff - seen <<'END'
248 bytes: <nil>
256 bytes: ndp: failed to unmarshal neighbor advertisement: failed to parse message
END

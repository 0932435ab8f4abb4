package probe

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"time"

	"github.com/haobox/haobox/platform"
)

// ErrNoEcho is the answer to a ping that never came.
var ErrNoEcho = errors.New("no answer to the ping")

// Ping sends one echo request (RFC 792, RFC 4443) and waits for its answer. It
// needs root. ctx bounds it and must have a deadline.
func (Client) Ping(ctx context.Context, at netip.Addr) error { return Pinger{}.Ping(ctx, at) }

// Pinger sends ICMP requests. Its zero value sends each request once, from the address that the kernel chooses.
type Pinger struct {
	// Dialer opens the socket. It may choose a local address or a routing domain.
	Dialer net.Dialer
	// Resend is the time after which a request without an answer is sent again. With 0 it is sent once.
	Resend time.Duration
	// Size is that of the whole IP packet of Ping, in bytes. With 0 it is a small one.
	Size int
}

// Ping sends an echo request and waits for its answer. If ctx ends first, the error is ErrNoEcho.
func (p Pinger) Ping(ctx context.Context, at netip.Addr) error {
	const text = "haobox\x00\x00"
	request, answer, headers := byte(8), byte(0), 20+8 // the ICMP types of an echo; the IP and ICMP headers
	if at.Is6() && !at.Is4In6() {
		request, answer, headers = 128, 129, 40+8
	}
	_, err := p.exchange(ctx, at, request, answer, []byte(text), make([]byte, max(p.Size-headers-len(text), 0)))
	return err
}

// day is after what time the time stamps of ICMP begin again.
const day = 24 * time.Hour

// Clock returns how far the clock of another machine is ahead of this one's, by a
// timestamp request (RFC 792), which the kernel answers. Differences of more than
// half a day look smaller. IPv4 alone has it. It needs root, and ctx a deadline.
func (Client) Clock(ctx context.Context, at netip.Addr) (time.Duration, error) {
	if !at.Unmap().Is4() {
		return 0, fmt.Errorf("ask %s for its time: IPv6 has no request for it", at)
	}
	midnight := func(t time.Time) time.Duration { return t.Sub(t.UTC().Truncate(day)) }
	sent := midnight(time.Now())
	const timestampRequest, timestampReply = 13, 14
	answer, err := Pinger{}.exchange(ctx, at, timestampRequest, timestampReply,
		binary.BigEndian.AppendUint32(nil, uint32(sent.Milliseconds())), make([]byte, 8))
	if err != nil {
		return 0, err
	}
	got := midnight(time.Now())
	// Bytes 12 to 15 have the time at which the request arrived. Their highest bit marks a time that is not standard.
	if len(answer) < 20 || answer[12]&0x80 != 0 {
		return 0, fmt.Errorf("ask %s for its time: the answer has none", at)
	}
	there := time.Duration(binary.BigEndian.Uint32(answer[12:])) * time.Millisecond
	// Assume that the request took half of the round trip, and bring the difference into the range of ±12 hours.
	return (there-sent-(got-sent)/2+day+day/2)%day - day/2, nil
}

// exchange sends a request with its data and returns the answer from its header on.
func (p Pinger) exchange(ctx context.Context, at netip.Addr, request, answer byte, data ...[]byte) ([]byte, error) {
	network := "ip4:icmp"
	if at.Is6() && !at.Is4In6() {
		network = "ip6:ipv6-icmp"
	}
	conn, err := p.Dialer.DialContext(ctx, network, at.Unmap().String())
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	// The process and a number that does not come twice soon name the request.
	id, seq := uint16(os.Getpid()), uint16(time.Now().UnixMicro())
	b := make([]byte, 8)
	b[0] = request
	binary.BigEndian.PutUint16(b[4:], id)
	binary.BigEndian.PutUint16(b[6:], seq)
	b = append(b, bytes.Join(data, nil)...)
	if network == "ip4:icmp" { // the kernel does it for IPv6
		binary.BigEndian.PutUint16(b[2:], platform.Checksum(b))
	}
	for {
		if p.Resend > 0 {
			_ = conn.SetReadDeadline(time.Now().Add(p.Resend)) // It fails on a closed socket, and so does Write.
		}
		got, err := ask(conn.(*net.IPConn), b, answer)
		switch {
		case err != nil && ctx.Err() != nil:
			return nil, fmt.Errorf("%s: %w", at, ErrNoEcho)
		case !errors.Is(err, os.ErrDeadlineExceeded):
			return got, err
		}
	}
}

// ask sends a request, and reads until a packet of the type answer has the request's identifier and sequence number.
func ask(conn *net.IPConn, request []byte, answer byte) ([]byte, error) {
	if _, err := conn.Write(request); err != nil {
		return nil, err
	}
	buf := make([]byte, 1500)
	for {
		// ReadFrom gives the packet without the header of IPv4; Read would not.
		n, _, err := conn.ReadFrom(buf)
		if err != nil {
			return nil, err
		}
		answersRequest := n >= 8 && buf[0] == answer && bytes.Equal(buf[4:8], request[4:8])
		if answersRequest {
			return buf[:n], nil
		}
	}
}

// Connect opens and closes a TCP connection: somebody listens. ctx bounds it.
func (Client) Connect(ctx context.Context, address string) error {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	return conn.Close()
}

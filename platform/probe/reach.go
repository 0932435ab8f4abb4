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

// ErrNoEcho means that an ICMP request got no answer in time.
var ErrNoEcho = errors.New("no answer to the ping")

// These are the types of ICMP messages (RFC 792, RFC 4443).
const (
	icmpEchoRequest, icmpEchoReply           = 8, 0
	icmp6EchoRequest, icmp6EchoReply         = 128, 129
	icmpTimestampRequest, icmpTimestampReply = 13, 14
)

// These are sizes in bytes. An ICMP header has the type in byte 0, the checksum from byte 2, the identifier from
// byte 4, and the sequence number from byte 6.
const (
	ip4HeaderSize  = 20
	ip6HeaderSize  = 40
	icmpHeaderSize = 8
	// icmpStampSize is the size of a time stamp, which counts the milliseconds since midnight UTC.
	icmpStampSize = 4
)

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
	requestType, replyType, headers := byte(icmpEchoRequest), byte(icmpEchoReply), ip4HeaderSize+icmpHeaderSize
	if at.Is6() && !at.Is4In6() {
		requestType, replyType, headers = icmp6EchoRequest, icmp6EchoReply, ip6HeaderSize+icmpHeaderSize
	}
	padding := make([]byte, max(p.Size-headers-len(text), 0))
	_, err := p.exchange(ctx, at, requestType, replyType, []byte(text), padding)
	return err
}

// day is the period after which the time stamps of ICMP wrap around.
const day = 24 * time.Hour

// Clock returns how far the clock of another machine is ahead of this one's, by a
// timestamp request (RFC 792), which the kernel answers. Differences of more than
// half a day look smaller. It works only with IPv4, and needs root. ctx must have a deadline.
func (Client) Clock(ctx context.Context, at netip.Addr) (time.Duration, error) {
	if !at.Unmap().Is4() {
		return 0, fmt.Errorf("ask %s for its time: IPv6 has no request for it", at)
	}
	sinceMidnight := func(t time.Time) time.Duration { return t.Sub(t.UTC().Truncate(day)) }
	sent := sinceMidnight(time.Now())
	// The message has three time stamps. The first is ours. The other machine fills in when the request arrived, and
	// when the reply left.
	answer, err := Pinger{}.exchange(ctx, at, icmpTimestampRequest, icmpTimestampReply,
		binary.BigEndian.AppendUint32(nil, uint32(sent.Milliseconds())), make([]byte, 2*icmpStampSize))
	if err != nil {
		return 0, err
	}
	got := sinceMidnight(time.Now())
	const (
		replySize   = icmpHeaderSize + 3*icmpStampSize
		arrival     = icmpHeaderSize + icmpStampSize // the offset of the second time stamp
		nonStandard = 0x80                           // This bit marks a stamp that does not count from midnight UTC.
	)
	if len(answer) < replySize || answer[arrival]&nonStandard != 0 {
		return 0, fmt.Errorf("ask %s for its time: the answer has none", at)
	}
	there := time.Duration(binary.BigEndian.Uint32(answer[arrival:])) * time.Millisecond
	ahead := there - sent - (got-sent)/2 // The request is taken to need half of the round trip.
	// Bring that into the range of ±12 hours. The extra day keeps the dividend from being negative.
	return (ahead+day+day/2)%day - day/2, nil
}

// exchange sends an ICMP request with its data, and returns the reply from its ICMP header on.
func (p Pinger) exchange(
	ctx context.Context, at netip.Addr, requestType, replyType byte, data ...[]byte,
) ([]byte, error) {
	network := "ip4:icmp"
	if at.Is6() && !at.Is4In6() {
		network = "ip6:ipv6-icmp"
	}
	conn, err := p.Dialer.DialContext(ctx, network, at.Unmap().String())
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { conn.Close() }) // That interrupts a read.
	defer stop()
	// A raw socket gets the replies to all requests. The process ID and the clock tell this one from the others.
	id, seq := uint16(os.Getpid()), uint16(time.Now().UnixMicro())
	request := make([]byte, icmpHeaderSize)
	request[0] = requestType
	binary.BigEndian.PutUint16(request[4:], id)
	binary.BigEndian.PutUint16(request[6:], seq)
	request = append(request, bytes.Join(data, nil)...)
	if network == "ip4:icmp" { // For IPv6, the kernel computes the checksum.
		binary.BigEndian.PutUint16(request[2:], platform.Checksum(request))
	}
	for {
		if p.Resend > 0 {
			_ = conn.SetReadDeadline(time.Now().Add(p.Resend)) // It fails on a closed socket, and so does Write.
		}
		got, err := ask(conn.(*net.IPConn), request, replyType)
		switch {
		case err != nil && ctx.Err() != nil:
			return nil, fmt.Errorf("%s: %w", at, ErrNoEcho)
		case !errors.Is(err, os.ErrDeadlineExceeded):
			return got, err
		}
		// p.Resend has passed without a reply, so the request is sent again.
	}
}

// ask sends a request, and reads until a packet of replyType has the request's identifier and sequence number.
func ask(conn *net.IPConn, request []byte, replyType byte) ([]byte, error) {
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
		answersRequest := n >= icmpHeaderSize && buf[0] == replyType && bytes.Equal(buf[4:8], request[4:8])
		if answersRequest {
			return buf[:n], nil
		}
	}
}

// Connect opens and closes a TCP connection, to check that something listens at address. ctx bounds it.
func (Client) Connect(ctx context.Context, address string) error {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	return conn.Close()
}

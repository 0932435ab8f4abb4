package pgsql

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"strings"

	"github.com/jackc/pgx/v5/pgproto3"
)

// Authenticates reports whether a server gets as far as the authentication of a session with these settings, whatever
// its result. One that is starting, ending or out of connections does not. It sends no password.
func Authenticates(ctx context.Context, server netip.AddrPort, settings map[string]string) bool {
	s, err := (&net.Dialer{}).DialContext(ctx, "tcp", server.String())
	if err != nil {
		return false
	}
	defer s.Close()
	c := &Conn{socket: s, wire: pgproto3.NewFrontend(s, s)}
	c.wire.SetMaxBodyLen(maxMessage)
	_, err = c.exchange(ctx, &pgproto3.StartupMessage{ProtocolVersion: pgproto3.ProtocolVersion30,
		Parameters: settings})
	if refusal, refused := errors.AsType[*Error](err); refused {
		return strings.HasPrefix(refusal.Code, "28") // The class is "invalid authorization specification".
	}
	return err == nil || errors.Is(err, ErrPassword) // ErrPassword means that the server has asked for one.
}

// Ping returns nil if the server has accepted a connection to a unix socket, and has started a process that answers.
// It only asks for TLS, so that process reads no catalog, takes no connection slot and logs no error.
func Ping(ctx context.Context, socket string) error {
	s, err := (&net.Dialer{}).DialContext(ctx, "unix", socket)
	if err != nil {
		return err
	}
	defer s.Close()
	defer context.AfterFunc(ctx, func() { _ = s.Close() })()
	wire := pgproto3.NewFrontend(s, s)
	wire.Send(&pgproto3.SSLRequest{})
	if err := wire.Flush(); err != nil {
		return err
	}
	var answer [1]byte
	if _, err := s.Read(answer[:]); err != nil {
		return err
	}
	// A working server answers 'N' for "no TLS", which a unix socket never has. One that cannot fork sends an error.
	if answer[0] != 'N' {
		return errors.New("the server has refused the connection")
	}
	return nil
}

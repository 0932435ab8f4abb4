package invitation

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
	"sync"
	"time"

	sd "github.com/coreos/go-systemd/v22/daemon"

	"github.com/haobox/haobox/internal/cluster/trust/truststore"
	"github.com/haobox/haobox/internal/util/gate"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/proc"
)

// nobody is the user and group of a listener that root has started: the kernel's overflowuid.
const nobody = 65534

// listener does all that a stranger can reach: TCP, TLS and the first line.
type listener struct {
	clock   platform.Clock
	control *net.UnixConn
	secure  *tls.Config
	room    gate.Room
}

// Listen answers on a TCP port for the Server at the other end of standard input, until that ends.
// It gives root's rights up first.
func Listen(ctx context.Context, env platform.Env, port int) error {
	stdin, ok := env.Stdin.(*os.File)
	if !ok {
		return errors.New("standard input is not the worker's socket")
	}
	control, err := connOf(stdin)
	if err != nil {
		return fmt.Errorf("standard input is not the worker's socket: %w", err)
	}
	defer control.Close()
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", ":"+strconv.Itoa(port))
	if err != nil {
		return err
	}
	defer l.Close()
	if os.Geteuid() == 0 {
		if err := proc.Become(nobody, nobody); err != nil {
			return fmt.Errorf("become user %d: %w", nobody, err)
		}
	}
	_, _ = sd.SdNotify(false, sd.SdNotifyReady)
	return (&listener{clock: env.Clock, control: control}).serve(ctx, l)
}

// serve answers on port, and closes it when the Server ends. Visitors still get the Server's last answer.
func (l *listener) serve(ctx context.Context, port net.Listener) error {
	err := l.receiveCertificate()
	if err != nil {
		return fmt.Errorf("get the certificate from the worker: %w", err)
	}
	open, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(open, func() { port.Close(); l.control.Close() })
	var all sync.WaitGroup
	defer all.Wait()
	all.Go(func() {
		_, _ = io.Copy(io.Discard, l.control) // Nothing comes but the end.
		cancel()
	})
	for gated := l.room.Listener(port); open.Err() == nil; {
		raw, err := gated.Accept()
		if err != nil {
			_ = l.clock.Sleep(open, memberPause) // Descriptors may be short.
			continue
		}
		all.Go(func() {
			conn := l.room.Admit(raw)
			defer conn.Close()
			defer context.AfterFunc(ctx, func() { conn.Close() })()
			l.pass(open, conn)
		})
	}
	return nil
}

func (l *listener) receiveCertificate() error {
	var c certificate
	err := newWire(l.control, maxRequest).receive(&c, unitLimit)
	if err != nil {
		return err
	}
	key, err := x509.ParsePKCS8PrivateKey(c.Key)
	l.secure = &tls.Config{MinVersion: tls.VersionTLS13,
		Certificates: []tls.Certificate{{Certificate: [][]byte{c.Certificate}, PrivateKey: key}}}
	return errors.Join(err, l.control.SetDeadline(time.Time{}))
}

// pass tells the Server who has come. If that admits the visitor, it relays the rest in both directions.
// open ends the wait for the first line.
func (l *listener) pass(open context.Context, conn *gate.Conn) {
	visitor := newWire(tls.Server(conn, l.secure), maxRequest)
	keepOpen := context.AfterFunc(open, func() { conn.Close() })
	var r request
	err := visitor.receive(&r, greetLimit)
	if !keepOpen() || err != nil {
		return
	}
	inner, err := handOver(l.control)
	if err != nil {
		return
	}
	defer inner.Close()
	defer context.AfterFunc(conn.Context(), func() { inner.Close() })()
	worker := newWire(inner, maxAnswer)
	who := truststore.Visitor{Token: r.Secret, Claim: r.Claim, From: conn.RemoteAddr().(*net.TCPAddr).AddrPort()}
	var first json.RawMessage
	if worker.send(arrival{who, r.OnlyClaim}, greetLimit) != nil || worker.receive(&first, talkLimit) != nil {
		return
	}
	var a answer
	if json.Unmarshal(first, &a) != nil || a.Error != "" {
		_ = visitor.send(first, greetLimit) // A stranger may be gone.
		return
	}
	conn.Known(who.Address())
	if visitor.send(first, talkLimit) != nil {
		return
	}
	var both sync.WaitGroup
	both.Go(func() { visitor.relay(inner) })
	worker.relay(visitor)
	both.Wait()
}

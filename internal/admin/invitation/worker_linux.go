// This file connects the Server with its listener. They share one connection, control. The Server sends the
// certificate on it. For each visitor, the listener then hands over one end of a new pair of sockets. So the
// listener needs no file and no account of its own.

package invitation

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"strconv"
	"syscall"
	"time"

	sd "github.com/coreos/go-systemd/v22/daemon"

	"github.com/haobox/haobox/internal/cluster/trust/truststore"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/platform"
)

// workerSocket is where systemd connects the standard input of the listener.
const workerSocket = daemon.RunDir + "/invitations.sock"

// errNoDescriptor means that a visitor is lost, because descriptors were short.
var errNoDescriptor = errors.New("no descriptor has come")

// certificate is the first line on control. Both parts are DER.
type certificate struct {
	Certificate []byte `json:"certificate"`
	Key         []byte `json:"key"`
}

// arrival is the first line that the Server gets about a visitor.
type arrival struct {
	truststore.Visitor
	OnlyClaim bool `json:"only_claim"`
}

// Work serves the listener that systemd starts.
func (s *Server) Work(ctx context.Context) error {
	err := s.Env.FS.MkdirAll(daemon.RunDir, 0o755)
	if err != nil {
		return err
	}
	l, err := daemon.Listen(ctx, s.Env, workerSocket)
	if err != nil {
		return fmt.Errorf("open the socket for the listener: %w", err)
	}
	_, _ = sd.SdNotify(false, sd.SdNotifyReady)
	waiting, cancel := context.WithTimeout(ctx, unitLimit)
	defer cancel()
	context.AfterFunc(waiting, func() { l.Close() })
	control, err := l.Accept()
	l.Close()
	if err != nil {
		return fmt.Errorf("wait for %s: %w", unit, cmp.Or(waiting.Err(), err))
	}
	return s.serve(ctx, control.(*net.UnixConn))
}

// Run starts a listener for a TCP port, and serves it. It is for a machine without systemd.
func (s *Server) Run(ctx context.Context, port int) error {
	control, theirs, err := socketPair()
	if err != nil {
		return err
	}
	defer control.Close()
	listener := exec.Cmd{Path: "/proc/self/exe", Env: []string{}, Stdin: theirs, Stderr: s.Env.Stderr,
		Args: []string{"haobox", "invitations", "--listener", "--port", strconv.Itoa(port)}}
	err = listener.Start()
	theirs.Close()
	if err != nil {
		return fmt.Errorf("start the listener: %w", err)
	}
	_, _ = sd.SdNotify(false, sd.SdNotifyReady)
	err = s.serve(ctx, control)
	if fault := listener.Wait(); fault != nil && ctx.Err() == nil {
		return cmp.Or(err, fmt.Errorf("the listener has failed: %w", fault))
	}
	return err
}

func sendCertificate(control net.Conn, files platform.FS) error {
	pair, err := truststore.InviterCertificate(files)
	if err != nil {
		return fmt.Errorf("read the certificate: %w", err)
	}
	key, err := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
	if err != nil {
		return err
	}
	defer control.SetDeadline(time.Time{})
	return newWire(control, maxRequest).send(certificate{pair.Certificate[0], key}, greetLimit)
}

// socketPair returns the two ends of a connection. The file is for another process.
func socketPair() (*net.UnixConn, *os.File, error) {
	ends, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, os.NewSyscallError("socketpair", err)
	}
	theirs := os.NewFile(uintptr(ends[1]), "socket")
	ours, err := connOf(os.NewFile(uintptr(ends[0]), "socket"))
	if err != nil {
		theirs.Close()
	}
	return ours, theirs, err
}

// connOf makes a connection of a file, which it closes.
func connOf(f *os.File) (*net.UnixConn, error) {
	defer f.Close()
	conn, err := net.FileConn(f)
	if err != nil {
		return nil, err
	}
	local, ok := conn.(*net.UnixConn)
	if !ok {
		conn.Close()
		return nil, errors.New("it is not a unix socket")
	}
	return local, nil
}

// handOver returns a new connection to the Server at the other end of control.
func handOver(control *net.UnixConn) (net.Conn, error) {
	ours, theirs, err := socketPair()
	if err != nil {
		return nil, err
	}
	defer theirs.Close()
	_, _, err = control.WriteMsgUnix([]byte{0}, syscall.UnixRights(int(theirs.Fd())), nil)
	if err != nil {
		ours.Close()
		return nil, err
	}
	return ours, nil
}

// takeOver waits for the next connection of handOver.
func takeOver(control *net.UnixConn) (net.Conn, error) {
	const descriptorSize = 4
	rights := make([]byte, syscall.CmsgLen(descriptorSize)) // The kernel drops all descriptors but one.
	n, size, _, _, err := control.ReadMsgUnix(make([]byte, 1), rights)
	if err != nil || n == 0 {
		return nil, cmp.Or(err, io.EOF)
	}
	messages, _ := syscall.ParseSocketControlMessage(rights[:size]) // After an error there are none.
	if len(messages) == 0 {
		return nil, errNoDescriptor
	}
	all, _ := syscall.ParseUnixRights(&messages[0])
	if len(all) == 0 {
		return nil, errNoDescriptor
	}
	conn, err := connOf(os.NewFile(uintptr(all[0]), "visitor"))
	if err != nil {
		return nil, errNoDescriptor
	}
	return conn, nil
}

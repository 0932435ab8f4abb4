// This file makes the calls to one libvirt daemon. The client library has no time limits, so each call runs in a
// goroutine that the caller can abandon. A "plug" is the name or the UUID of a guest. A "job" is a long operation of
// libvirt on a guest, such as a migration.

package libvirt

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"encoding/hex"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"time"

	rpc "github.com/digitalocean/go-libvirt"
	"github.com/digitalocean/go-libvirt/socket/dialers"

	"github.com/haobox/haobox/internal/agentproto"
	"github.com/haobox/haobox/internal/cluster/fence"
	"github.com/haobox/haobox/internal/util/parallel"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/sizelimit"
)

const (
	// minPacket is the least length of a message, in bytes. Source: libvirt.org/kbase/internals/rpc.html.
	minPacket = 28
	// jobLimit bounds the question for a guest's job, which waits behind any other call to a QEMU that hangs. Ours.
	jobLimit = time.Second
	// needResults makes ConnectListAllDomains return the guests, and not only their number.
	needResults = 1
)

// errNoAnswer means that a wait for libvirt has reached its limit.
var errNoAnswer = fence.Mark(fence.CauseTooSlow, errors.New("no answer"))

// Conn is a connection to the libvirt of one host. Any goroutine may use it.
type Conn struct {
	Host
	client *rpc.Libvirt
	stream *packets
}

// Connect logs in at the host. ctx bounds only the login. The error names the host.
func (h Host) Connect(ctx context.Context, env platform.Env) (*Conn, error) {
	target := h.lookUp(ctx, env)
	ctx, cancel := h.limitLogin(ctx)
	defer cancel()
	fail := func(err error) (*Conn, error) {
		if ctx.Err() != nil {
			err = context.Cause(ctx)
		}
		return nil, failf(agentproto.LoginDenied, "connect to %s: %w", h.URI, err)
	}
	stream, err := h.dial(ctx, env, target)
	if err != nil {
		return fail(err)
	}
	c := &Conn{Host: h, stream: &packets{Conn: stream, in: bufio.NewReader(stream), ended: make(chan struct{})}}
	c.client = rpc.NewWithDialer(dialers.NewAlreadyConnected(c.stream))
	_, err = await(ctx, c, func(l *rpc.Libvirt) (any, error) { return nil, l.ConnectToURI(rpc.ConnectURI(h.name)) })
	if err != nil {
		c.Close()
		if hasCode(err, rpc.ErrAuthFailed, rpc.ErrAuthUnavailable) || strings.Contains(err.Error(), "authentication") {
			err = fmt.Errorf("%w; the user must be in the group libvirt, and SASL is not supported", err)
		}
		return fail(err)
	}
	return c, nil
}

// Close ends the connection, and with it all calls. It does not wait for the daemon.
func (c *Conn) Close() { c.stream.Close() }

// Ask calls f, which asks libvirt a question, within the limit for that. The error names the host.
func Ask[T any](ctx context.Context, c *Conn, f func(*rpc.Libvirt) (T, error)) (T, error) {
	ctx, cancel := within(ctx, c.answerLimit)
	defer cancel()
	value, err := await(ctx, c, f)
	if err != nil {
		err = fmt.Errorf("ask %s: %w", c.URI, err)
	}
	return value, err
}

// limitLogin is within for a login. Its context has a deadline, which a dialer divides among the host's addresses.
func (h Host) limitLogin(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, h.loginLimit, noAnswerIn(h.loginLimit))
}

func noAnswerIn(limit time.Duration) error {
	return failf(agentproto.TimedOut, "%w in %v", errNoAnswer, phrase.Duration(limit))
}

// within returns a context that ends after limit, with errNoAnswer as its cause.
func within(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	return (&countdown{limit: limit}).start(ctx)
}

// countdown is a time limit that can be stopped and started again. Time in which this process is frozen does not
// count.
type countdown struct{ limit, used time.Duration }

// start returns a context that ends when the limit is used up, with errNoAnswer as its cause. stop ends it too.
func (c *countdown) start(parent context.Context) (ctx context.Context, stop context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(parent)
	limited, release := platform.WithLimit(context.WithoutCancel(parent), c.limit-c.used)
	watch := platform.StartStopwatch(platform.SystemClock{}, c.limit)
	context.AfterFunc(limited, func() { cancel(noAnswerIn(c.limit)) })
	return ctx, sync.OnceFunc(func() {
		c.used += watch.Elapsed()
		watch.Stop()
		cancel(nil)
		release()
	})
}

// await calls f, and returns when that does or when ctx ends. The library has no limits of its own, so a call that
// was given up goes on until the connection is closed.
func await[T any](ctx context.Context, c *Conn, f func(*rpc.Libvirt) (T, error)) (value T, err error) {
	if ctx.Err() != nil {
		return value, context.Cause(ctx)
	}
	var result T
	done := make(chan error, 1)
	go func() {
		var err error
		result, err = f(c.client)
		done <- err
	}()
	select {
	case <-ctx.Done():
		return value, context.Cause(ctx)
	case err = <-done:
	}
	_, answered := errors.AsType[rpc.Error](err)
	brokeOff := err != nil && !answered
	if brokeOff && c.stream.lost() != nil {
		err = c.stream.lost()
	}
	if hasCode(err, rpc.ErrOperationDenied, rpc.ErrAccessDenied) {
		err = failure{agentproto.PrivilegesMissing, err}
	}
	return result, err
}

// hasCode reports whether libvirt has answered with one of these errors.
func hasCode(err error, codes ...rpc.ErrorNumber) bool {
	said, is := errors.AsType[rpc.Error](err)
	for _, code := range codes {
		if is && said.Code == uint32(code) {
			return true
		}
	}
	return false
}

// packets passes the daemon's messages on to the client library, and makes up for two of its weaknesses. The library
// trusts the length of each message, so packets checks it. The library also treats some connection errors as
// temporary, so packets turns the first error into io.EOF, and keeps the cause for lost.
type packets struct {
	net.Conn
	in   *bufio.Reader
	left int // So many bytes of the present message are unread.

	once  sync.Once
	ended chan struct{}
	why   error // It is set before ended is closed.
}

func (p *packets) Read(b []byte) (n int, err error) {
	if p.lost() != nil {
		return 0, io.EOF
	}
	if p.left == 0 {
		p.left, err = p.nextLength()
	}
	if err == nil {
		n, err = p.in.Read(b[:min(len(b), p.left)])
		p.left -= n
	}
	if err != nil {
		p.once.Do(func() {
			p.why = failf(agentproto.ConnectionLost, "the connection was closed: %w", err)
			close(p.ended)
		})
		return n, io.EOF
	}
	return n, nil
}

func (p *packets) nextLength() (int, error) {
	head, err := p.in.Peek(4)
	if err != nil {
		return 0, err
	}
	length := binary.BigEndian.Uint32(head)
	if length < minPacket {
		return 0, errors.New("the server is not libvirt")
	}
	if err := sizelimit.LibvirtReply.Check(int(length) - len(head)); err != nil {
		return 0, fmt.Errorf("the server is not libvirt, or its reply is %w", err)
	}
	return int(length), nil
}

// lost returns why the stream has ended, or nil.
func (p *packets) lost() error {
	select {
	case <-p.ended:
		return p.why
	default:
		return nil
	}
}

// parseUUID reads a UUID with or without hyphens.
func parseUUID(text string) (id rpc.UUID, ok bool) {
	raw, err := hex.DecodeString(strings.ReplaceAll(text, "-", ""))
	if err != nil || len(raw) != len(id) {
		return id, false
	}
	return rpc.UUID(raw), true
}

// formatUUID writes a UUID as libvirt does.
func formatUUID(id rpc.UUID) string {
	return fmt.Sprintf("%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:])
}

// Lookup finds a guest by its UUID or its name. Unlike virsh, it never takes a number for the ID of a running guest.
func Lookup(l *rpc.Libvirt, plug string) (rpc.Domain, error) {
	if id, ok := parseUUID(plug); ok {
		domain, err := l.DomainLookupByUUID(id)
		if !rpc.IsNotFound(err) {
			return domain, err
		}
	}
	return l.DomainLookupByName(plug)
}

// queryGuest implements [hypervisor]. It makes two calls for a guest that runs, and three for one that does not.
func (c *Conn) queryGuest(ctx context.Context, plug string) (hostReport, error) {
	return Ask(ctx, c, func(l *rpc.Libvirt) (hostReport, error) {
		s := hostReport{host: c.URI, known: true}
		var state, image int32
		var err error
		s.domain, err = Lookup(l, plug)
		if err == nil {
			state, s.reason, err = l.DomainGetState(s.domain, 0)
			s.state = rpc.DomainState(state)
		}
		if err == nil && s.state == rpc.DomainShutoff {
			image, err = l.DomainHasManagedSaveImage(s.domain, 0)
			s.image = image != 0
		}
		if rpc.IsNotFound(err) {
			return hostReport{host: c.URI}, nil
		}
		return s, err
	})
}

// presentJob is the value of flags with which job asks for the job that is under way.
const presentJob = 0

// job returns a job of the guest. flags choose between the present one and the last. The result is zero if libvirt
// has none to show.
func (c *Conn) job(ctx context.Context, domain rpc.Domain, flags rpc.DomainGetJobStatsFlags) (transfer, error) {
	return Ask(ctx, c, func(l *rpc.Libvirt) (t transfer, err error) {
		_, stats, err := l.DomainGetJobStats(domain, flags)
		for _, p := range stats {
			switch p.Field {
			case rpc.DomainJobOperationStr:
				operation, _ := p.Value.I.(int32)
				t.direction = rpc.DomainJobOperation(operation)
			case rpc.DomainJobDowntime:
				t.downtime, _ = p.Value.I.(uint64)
			case rpc.DomainJobDataProcessed:
				t.bytes, _ = p.Value.I.(uint64)
			}
		}
		// A guest that has just stopped has no job. libvirt before 6.0 refuses the flag that keeps the last job. A
		// missing record never helps to prove that a guest is off.
		if isOvertaken(err) || hasCode(err, rpc.ErrInvalidArg) {
			return transfer{}, nil
		}
		return t, err
	})
}

// isLeaving implements [hypervisor].
func (c *Conn) isLeaving(ctx context.Context, domain rpc.Domain) (bool, error) {
	t, err := c.job(ctx, domain, presentJob)
	return t.direction == rpc.DomainJobOperationStrMigrationOut, err
}

// lastTransfer implements [hypervisor].
func (c *Conn) lastTransfer(ctx context.Context, domain rpc.Domain) (transfer, error) {
	return c.job(ctx, domain, rpc.DomainJobStatsCompleted|rpc.DomainJobStatsKeepCompleted)
}

// hasLockedDisk implements [hypervisor].
func (c *Conn) hasLockedDisk(ctx context.Context, domain rpc.Domain) (bool, error) {
	text, err := Ask(ctx, c, func(l *rpc.Libvirt) (string, error) { return l.DomainGetXMLDesc(domain, 0) })
	return namesLockedDisk(text), err
}

// namesLockedDisk reports whether the definition of a guest has a disk in a file that only this guest may write.
// A definition that cannot be read has none, so the agent does not rely on a lock.
func namesLockedDisk(definition string) bool {
	var domain struct {
		Disks []struct {
			Type      string    `xml:"type,attr"`
			Device    string    `xml:"device,attr"`
			ReadOnly  *struct{} `xml:"readonly"`
			Shareable *struct{} `xml:"shareable"`
			Transient *struct{} `xml:"transient"`
		} `xml:"devices>disk"`
	}
	if xml.Unmarshal([]byte(definition), &domain) != nil {
		return false
	}
	for _, d := range domain.Disks {
		diskInFile := d.Type == "file" && d.Device == "disk"
		exclusive := d.ReadOnly == nil && d.Shareable == nil && d.Transient == nil
		if diskInFile && exclusive {
			return true
		}
	}
	return false
}

// isOvertaken reports whether a call has failed because the guest's state has changed since the last query.
func isOvertaken(err error) bool { return hasCode(err, rpc.ErrOperationInvalid, rpc.ErrNoDomain) }

// order calls f, which changes a guest. Only ctx bounds it.
func (c *Conn) order(ctx context.Context, what string, f func(*rpc.Libvirt) error) error {
	_, err := await(ctx, c, func(l *rpc.Libvirt) (any, error) { return nil, f(l) })
	if err != nil {
		return fmt.Errorf("%s at %s: %w", what, c.URI, err)
	}
	return nil
}

// abortJob implements [hypervisor].
func (c *Conn) abortJob(ctx context.Context, domain rpc.Domain) error {
	return c.order(ctx, "abort the migration", func(l *rpc.Libvirt) error { return l.DomainAbortJob(domain) })
}

// destroy implements [hypervisor].
func (c *Conn) destroy(ctx context.Context, domain rpc.Domain) error {
	return c.order(ctx, "destroy it", func(l *rpc.Libvirt) error { return l.DomainDestroy(domain) })
}

// start implements [hypervisor].
func (c *Conn) start(ctx context.Context, domain rpc.Domain, paused bool) error {
	flags := rpc.DomainStartForceBoot
	if paused {
		// The caller is about to destroy this QEMU. If the agent dies first, libvirt does so by itself.
		flags |= rpc.DomainStartPaused | rpc.DomainStartAutodestroy
	}
	return c.order(ctx, "start it", func(l *rpc.Libvirt) error {
		_, err := l.DomainCreateWithFlags(domain, uint32(flags))
		return err
	})
}

// Connect logs in at all hosts at the same time. If one fails, it returns that error and no connections.
func Connect(ctx context.Context, env platform.Env, hosts []Host) ([]*Conn, error) {
	conns, err := each(hosts, func(h Host) (*Conn, error) { return h.Connect(ctx, env) })
	if err == nil {
		return conns, nil
	}
	CloseAll(conns)
	if len(hosts) > 1 {
		err = fmt.Errorf("%w; the guest could be there, so every host in uri must answer", err)
	}
	return nil, err
}

// CloseAll closes the connections that are not nil.
func CloseAll(conns []*Conn) {
	for _, c := range conns {
		if c != nil {
			c.Close()
		}
	}
}

// each calls f for all items at the same time. It returns all results, and the first error in the order of items.
func each[T, R any](items []T, f func(T) (R, error)) ([]R, error) {
	results := make([]R, len(items))
	errs := parallel.Run(len(items), func(i int) (err error) {
		results[i], err = f(items[i])
		return err
	})
	return results, cmp.Or(errs...)
}

// This file uses github.com/moby/ipvs where it can, and sends its own netlink messages for two things. The library has
// no commands for the sync daemons, and it reads the weight of every real server as 0 on a big-endian machine.
//
// The kernel calls a virtual server a "service", and a real server a "destination". The sync daemons are kernel
// threads that copy the connections to other nodes. Their "state" is their role: the master sends, and the backup
// receives.

package ipvs

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"net/netip"
	"sync"

	moby "github.com/moby/ipvs"
	"github.com/sirupsen/logrus"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/haobox/haobox/platform"
)

// These numbers are those of linux/ip_vs.h.
const (
	familyName    = "IPVS"
	familyVersion = 1

	cmdGetDest   = 8
	cmdNewDaemon = 9
	cmdDelDaemon = 10
	cmdGetDaemon = 11

	attrService = 1
	attrDaemon  = 3

	serviceFamily   = 1
	serviceProtocol = 2
	serviceAddress  = 3
	servicePort     = 4

	destAddress  = 1
	destPort     = 2
	destMethod   = 3
	destWeight   = 4
	destActive   = 7
	destInactive = 8
	destFamily   = 11

	daemonState     = 1
	daemonInterface = 2
	daemonID        = 3

	stateMaster = 1
	stateBackup = 2

	flagPersistent = 1
)

// stopAnswerSeconds is how long stopDaemon waits for an answer. Our choice.
const stopAnswerSeconds = 1

// ErrMalformed is an answer of the kernel that lacks a field.
var ErrMalformed = errors.New("the kernel's answer is malformed")

// silence keeps the library's warnings about modprobe off standard error. The caller has loaded the module.
var silence = sync.OnceFunc(func() { logrus.SetOutput(io.Discard) })

// Table is IPVS in the network namespace of the caller. It belongs to one goroutine.
type Table struct {
	handle *moby.Handle
	family int // the number that generic netlink has given to IPVS
}

// Open connects to IPVS. The module ip_vs must be loaded.
func Open() (*Table, error) {
	// This comes first, because the library looks only once, and remembers a failure for good.
	family, err := netlink.GenlFamilyGet(familyName)
	if err != nil {
		return nil, fmt.Errorf("find IPVS in the kernel: %w", err)
	}
	silence()
	handle, err := moby.New("")
	if err != nil {
		return nil, fmt.Errorf("connect to IPVS: %w", err)
	}
	return &Table{handle: handle, family: int(family.ID)}, nil
}

// Close ends the connection. The kernel keeps its tables and daemons.
func (t *Table) Close() { t.handle.Close() }

func familyOf(a netip.Addr) uint16 {
	if a.Is4() {
		return unix.AF_INET
	}
	return unix.AF_INET6
}

func service(v platform.VirtualServer) *moby.Service {
	s := &moby.Service{
		Address: v.At.Addr().AsSlice(), Port: v.At.Port(), AddressFamily: familyOf(v.At.Addr()),
		Protocol: unix.IPPROTO_TCP, SchedName: v.Scheduler, Timeout: v.Persistence,
		Netmask: math.MaxUint32, // persistence is for single clients
	}
	if v.At.Addr().Is6() {
		s.Netmask = uint32(v.At.Addr().BitLen()) // IPv6 has a prefix length here
	}
	if v.UDP {
		s.Protocol = unix.IPPROTO_UDP
	}
	if v.Persistence > 0 {
		s.Flags = flagPersistent
	}
	return s
}

func destination(r platform.RealServer) *moby.Destination {
	d := &moby.Destination{
		Address: r.At.Addr().AsSlice(), Port: r.At.Port(), AddressFamily: familyOf(r.At.Addr()),
		Weight: r.Weight, ConnectionFlags: moby.ConnectionFlagDirectRoute,
	}
	if r.NAT {
		d.ConnectionFlags = moby.ConnectionFlagMasq
	}
	return d
}

// Find returns the virtual server with the address and protocol of v as the kernel has it, or nil.
func (t *Table) Find(v platform.VirtualServer) (*platform.VirtualServer, error) {
	all, err := t.handle.GetServices()
	if err != nil {
		return nil, fmt.Errorf("list the virtual servers: %w", err)
	}
	want := service(v)
	for _, s := range all {
		sameServer := s.Address.Equal(want.Address) && s.Port == want.Port && s.Protocol == want.Protocol
		if sameServer {
			v.Scheduler, v.Persistence = s.SchedName, 0
			if s.Flags&flagPersistent != 0 {
				v.Persistence = s.Timeout
			}
			return &v, nil
		}
	}
	return nil, nil //nolint:nilnil // that there is none is an answer
}

// Set adds a virtual server, or changes the one that is there.
func (t *Table) Set(v platform.VirtualServer) error {
	err := t.handle.NewService(service(v))
	if errors.Is(err, unix.EEXIST) {
		err = t.handle.UpdateService(service(v))
	}
	if errors.Is(err, unix.ENOENT) { // This is how the kernel reports an unknown scheduler.
		return fmt.Errorf("set up the virtual server %v: the kernel has no scheduler %q", v.At, v.Scheduler)
	}
	if err != nil {
		return fmt.Errorf("set up the virtual server %v: %w", v.At, err)
	}
	return nil
}

// Remove removes a virtual server with its real servers. It is no error if there is none.
func (t *Table) Remove(v platform.VirtualServer) error {
	err := t.handle.DelService(service(v))
	if err != nil && !errors.Is(err, unix.ESRCH) {
		return fmt.Errorf("remove the virtual server %v: %w", v.At, err)
	}
	return nil
}

// SetServer adds a real server, or changes the one that is there.
func (t *Table) SetServer(v platform.VirtualServer, r platform.RealServer) error {
	err := t.handle.NewDestination(service(v), destination(r))
	if errors.Is(err, unix.EEXIST) {
		err = t.handle.UpdateDestination(service(v), destination(r))
	}
	if err != nil {
		return fmt.Errorf("set up the real server %v of %v: %w", r.At, v.At, err)
	}
	return nil
}

// RemoveServer removes a real server.
func (t *Table) RemoveServer(v platform.VirtualServer, r platform.RealServer) error {
	if err := t.handle.DelDestination(service(v), destination(r)); err != nil {
		return fmt.Errorf("remove the real server %v of %v: %w", r.At, v.At, err)
	}
	return nil
}

// Servers lists the real servers of a virtual server.
func (t *Table) Servers(v platform.VirtualServer) ([]platform.RealServer, error) {
	s := service(v)
	key := nl.NewRtAttr(attrService|unix.NLA_F_NESTED, nil)
	key.AddRtAttr(serviceFamily, nl.Uint16Attr(s.AddressFamily))
	key.AddRtAttr(serviceProtocol, nl.Uint16Attr(s.Protocol))
	key.AddRtAttr(serviceAddress, s.Address)
	key.AddRtAttr(servicePort, binary.BigEndian.AppendUint16(nil, s.Port))
	answers, err := t.request(cmdGetDest, unix.NLM_F_DUMP, key)
	out := make([]platform.RealServer, len(answers))
	for i := 0; i < len(answers) && err == nil; i++ {
		out[i], err = decodeServer(answers[i])
	}
	if err != nil {
		return nil, fmt.Errorf("list the real servers of %v: %w", v.At, err)
	}
	return out, nil
}

// Sync makes the kernel send and receive connections as s says. Daemons with other settings are replaced. If s has
// no interface, both daemons stop.
func (t *Table) Sync(s platform.ConnectionSync) error {
	running, err := t.daemons()
	if err != nil {
		return fmt.Errorf("list the sync daemons of IPVS: %w", err)
	}
	for _, state := range [...]uint32{stateBackup, stateMaster} {
		if running[state] == s {
			continue
		}
		// A stop needs only the state. The start below adds its settings to the same attribute.
		daemon := nl.NewRtAttr(attrDaemon|unix.NLA_F_NESTED, nil)
		daemon.AddRtAttr(daemonState, nl.Uint32Attr(state))
		if running[state].Interface != "" {
			if err := t.stopDaemon(state, daemon); err != nil {
				return fmt.Errorf("stop the connection sync on %s: %w", running[state].Interface, err)
			}
		}
		if s.Interface == "" {
			continue
		}
		daemon.AddRtAttr(daemonInterface, nl.ZeroTerminated(s.Interface))
		daemon.AddRtAttr(daemonID, nl.Uint32Attr(uint32(s.ID)))
		if _, err := t.request(cmdNewDaemon, unix.NLM_F_ACK, daemon); err != nil {
			return fmt.Errorf("start the connection sync on %s: %w", s.Interface, err)
		}
	}
	return nil
}

// stopDaemon stops a sync daemon. If the daemon has only just been started, Linux 6.1 stops it but sends no answer.
// The request therefore gets a socket of its own with a short timeout, after which the list of daemons tells the
// result. The short wait is enough, because the kernel has done its work by the time the request has been sent.
func (t *Table) stopDaemon(state uint32, daemon *nl.RtAttr) error {
	socket, err := nl.Subscribe(unix.NETLINK_GENERIC)
	if err != nil {
		return err
	}
	defer socket.Close()
	if err := socket.SetReceiveTimeout(&unix.Timeval{Sec: stopAnswerSeconds}); err != nil {
		return err
	}
	req := t.newRequest(cmdDelDaemon, unix.NLM_F_ACK, daemon)
	req.Sockets = map[int]*nl.SocketHandle{unix.NETLINK_GENERIC: {Socket: socket}}
	_, err = req.Execute(unix.NETLINK_GENERIC, 0)
	if errors.Is(err, unix.EAGAIN) {
		running, listErr := t.daemons()
		if listErr == nil && running[state].Interface == "" {
			return nil
		}
	}
	return err
}

// daemons returns the sync daemons that run, by their state.
func (t *Table) daemons() (map[uint32]platform.ConnectionSync, error) {
	answers, err := t.request(cmdGetDaemon, unix.NLM_F_DUMP, nil)
	if err != nil {
		return nil, err
	}
	out := map[uint32]platform.ConnectionSync{}
	for _, answer := range answers {
		f, err := decodeFields(answer, map[uint16]int{daemonState: 4, daemonInterface: 1, daemonID: 4})
		if err != nil {
			return nil, err
		}
		out[f.number(daemonState)] = platform.ConnectionSync{
			Interface: unix.ByteSliceToString(f[daemonInterface]), ID: uint8(f.number(daemonID)),
		}
	}
	return out, nil
}

func (t *Table) newRequest(command uint8, flags int, attr *nl.RtAttr) *nl.NetlinkRequest {
	req := nl.NewNetlinkRequest(t.family, flags)
	req.AddRawData([]byte{command, familyVersion, 0, 0}) // The header of generic netlink has two reserved bytes.
	if attr != nil {
		req.AddRawData(attr.Serialize())
	}
	return req
}

// request sends one command, and returns the answers. The limit is netlink's default of a minute.
func (t *Table) request(command uint8, flags int, attr *nl.RtAttr) ([][]byte, error) {
	req := t.newRequest(command, flags, attr)
	return req.Execute(unix.NETLINK_GENERIC, 0)
}

// fields are the attributes of one object, by their type.
type fields map[uint16][]byte

func (f fields) number(field uint16) uint32 { return binary.NativeEndian.Uint32(f[field]) }

// decodeFields reads an answer, which has a header and one nested attribute. least has the fields that must be there,
// with their sizes in bytes.
func decodeFields(answer []byte, least map[uint16]int) (fields, error) {
	const header = unix.GENL_HDRLEN + unix.SizeofNlAttr
	f := fields{}
	for rest := answer[min(header, len(answer)):]; len(rest) >= unix.SizeofNlAttr; {
		// An attribute has two bytes of size, two of type, and its value. It is padded to a multiple of NLA_ALIGNTO.
		size := int(binary.NativeEndian.Uint16(rest))
		if size < unix.SizeofNlAttr || size > len(rest) {
			return nil, ErrMalformed
		}
		f[binary.NativeEndian.Uint16(rest[2:])] = rest[unix.SizeofNlAttr:size]
		padded := (size + unix.NLA_ALIGNTO - 1) &^ (unix.NLA_ALIGNTO - 1)
		rest = rest[min(padded, len(rest)):]
	}
	for field, size := range least {
		if len(f[field]) < size {
			return nil, ErrMalformed
		}
	}
	return f, nil
}

// decodeServer reads one real server. Its address always takes 16 bytes, of which IPv4 uses the first four.
func decodeServer(answer []byte) (platform.RealServer, error) {
	f, err := decodeFields(answer, map[uint16]int{
		destAddress: 16, destPort: 2, destMethod: 4, destWeight: 4, destActive: 4, destInactive: 4, destFamily: 2,
	})
	if err != nil {
		return platform.RealServer{}, err
	}
	address := netip.AddrFrom16([16]byte(f[destAddress]))
	if binary.NativeEndian.Uint16(f[destFamily]) == unix.AF_INET {
		address = netip.AddrFrom4([4]byte(f[destAddress]))
	}
	return platform.RealServer{
		At:          netip.AddrPortFrom(address, binary.BigEndian.Uint16(f[destPort])),
		Weight:      int(f.number(destWeight)),
		NAT:         f.number(destMethod)&moby.ConnectionFlagFwdMask == moby.ConnectionFlagMasq,
		Connections: int(f.number(destActive)) + int(f.number(destInactive)),
	}, nil
}

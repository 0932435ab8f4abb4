//go:build linux && system

// Package iucvtest lets unchanged programs talk through the kernel's AF_IUCV on an s390x machine without z/VM.
// Such a kernel has only the HiperSockets transport, which also works on the loopback device. Two
// things that z/VM would do are missing there, and a [Relay] does them:
//
//   - It binds each socket to that device, when its program calls bind or connect.
//   - It passes each frame on, with the name of the guest that has sent it.
//
// The relay shares no code with the programs, so what it has seen is an independent record of their bytes.
package iucvtest

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/haobox/haobox/platform/testskip"
)

// The layout of a frame in bytes: an Ethernet header, and then struct af_iucv_trans_hdr of Linux.
const (
	ethernetHeader = 14
	typeAt         = 12
	flagsAt        = ethernetHeader + 3
	toGuestAt      = ethernetHeader + 14
	toProgramAt    = ethernetHeader + 22
	fromGuestAt    = ethernetHeader + 46
	fromProgramAt  = ethernetHeader + 54
	dataAt         = ethernetHeader + 104
	nameLength     = 8
	// flagConnect is AF_IUCV_FLAG_SYN.
	flagConnect = 2
)

const (
	// frameSize is the room for one frame in bytes. The loopback device carries up to 64 KiB.
	frameSize = 128 << 10
	// frames is how many may wait. A sender stops after 128 that were not read (IUCV_HIPER_MSGLIM_DEFAULT).
	frames = 256
	// pollMS is how often, in milliseconds, a goroutine that waits looks whether the test has ended.
	pollMS = 200
)

// Path is one attempt to connect, and what was sent afterwards.
type Path struct {
	// Client is the guest that has connected, and Server the GUEST:PROGRAM that it has asked for.
	Client, Server string
	// Sent are the client's bytes, and Received the server's.
	Sent, Received []byte
}

// Relay connects the programs that it has started. It is safe for concurrent use. Only one may run on a machine.
type Relay struct {
	// Drop loses all frames while it is true, so that a connect gets no answer.
	Drop atomic.Bool

	t       testing.TB
	running sync.WaitGroup

	mu sync.Mutex
	// clients has the path of each socket that connects, by the program name that the kernel gave it.
	clients map[string]*Path
	paths   []*Path
}

// New starts a relay, which ends with the test. It skips the test on a kernel without AF_IUCV, and needs root.
func New(t testing.TB) *Relay {
	t.Helper()
	probe, err := unix.Socket(unix.AF_IUCV, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		testskip.Kernel(t, "af_iucv", err.Error())
	}
	unix.Close(probe)
	fd, ring, err := capture()
	if err != nil {
		t.Fatalf("capture the frames of the loopback device: %v", err)
	}
	r := &Relay{t: t, clients: map[string]*Path{}}
	t.Cleanup(func() {
		r.running.Wait()
		unix.Munmap(ring)
		unix.Close(fd)
	})
	r.running.Go(func() { r.forward(fd, ring) })
	return r
}

// Paths returns the paths in the order in which they have begun, as they are now.
func (r *Relay) Paths() (all []Path) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range r.paths {
		all = append(all, Path{p.Client, p.Server, slices.Clone(p.Sent), slices.Clone(p.Received)})
	}
	return all
}

// Forget removes the paths so far from the result of Paths.
func (r *Relay) Forget() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.paths = nil
}

// capture opens a packet socket for the frames of AF_IUCV that the loopback device sends. It needs a ring, into which
// the kernel copies them at once: without one it would share each frame with af_iucv, which rewrites the header.
func capture() (fd int, ring []byte, err error) {
	fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return -1, nil, err
	}
	const protocol, packetType = 0xfffff000, 0xfffff004 // SKF_AD_PROTOCOL and SKF_AD_PKTTYPE
	const loopback = 1                                  // the index of that device
	// The filter keeps only outgoing frames of AF_IUCV: a mismatch in either test jumps to result(0).
	// The machine is big-endian, so the protocol of the bind is in network order.
	err = errors.Join(
		unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, program([]unix.SockFilter{
			load(protocol), jumpIf(unix.ETH_P_AF_IUCV, 0, 3),
			load(packetType), jumpIf(unix.PACKET_OUTGOING, 0, 1),
			result(frameSize), result(0),
		})),
		unix.SetsockoptInt(fd, unix.SOL_PACKET, unix.PACKET_VERSION, unix.TPACKET_V2),
		unix.SetsockoptTpacketReq(fd, unix.SOL_PACKET, unix.PACKET_RX_RING,
			&unix.TpacketReq{Block_size: frameSize, Block_nr: frames, Frame_size: frameSize, Frame_nr: frames}),
		unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: unix.ETH_P_ALL, Ifindex: loopback}))
	if err == nil {
		ring, err = unix.Mmap(fd, 0, frames*frameSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	}
	if err != nil {
		unix.Close(fd)
	}
	return fd, ring, err
}

// forward passes frames on until the test ends. It goes round the slots of the ring. The status of a slot says whether
// the kernel has filled it, and setting it to TP_STATUS_KERNEL gives it back; see packet(7).
func (r *Relay) forward(fd int, ring []byte) {
	for next := 0; r.t.Context().Err() == nil; {
		room := ring[next*frameSize:]
		head := (*unix.Tpacket2Hdr)(unsafe.Pointer(&room[0]))
		if atomic.LoadUint32(&head.Status)&unix.TP_STATUS_USER == 0 {
			ready(fd)
			continue
		}
		frame := bytes.Clone(room[head.Mac:][:head.Snaplen])
		atomic.StoreUint32(&head.Status, unix.TP_STATUS_KERNEL)
		next = (next + 1) % frames
		if !r.translate(frame) || r.Drop.Load() {
			continue
		}
		if _, err := unix.Write(fd, frame); err != nil {
			r.t.Errorf("pass a frame of %d bytes on: %v", len(frame), err)
		}
	}
}

// translate records a frame, and rewrites it for its receiver. It reports whether the frame is to be passed on.
//
// To the kernel all sockets belong to the guest without a name, so a frame for another guest reaches nobody. Its copy
// is addressed to that nameless guest, and comes from the guest in which the sender seems to run.
func (r *Relay) translate(frame []byte) bool {
	// The kernel refuses the original of each connect. That refusal comes from a named guest, and is not passed on.
	if len(frame) < dataAt || name(frame[fromGuestAt:]) != "" {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	sender := ""
	switch from, to := r.clients[name(frame[fromProgramAt:])], r.clients[name(frame[toProgramAt:])]; {
	case from != nil: // A client sends to its server.
		if frame[flagsAt] == flagConnect {
			from.Server = name(frame[toGuestAt:]) + ":" + name(frame[toProgramAt:])
			r.paths = append(r.paths, from)
		}
		sender, from.Sent = from.Client, append(from.Sent, frame[dataAt:]...)
	case to != nil: // A server answers a client.
		sender, _, _ = strings.Cut(to.Server, ":")
		to.Received = append(to.Received, frame[dataAt:]...)
	default:
		return false
	}
	putName(frame[fromGuestAt:], sender)
	clear(frame[toGuestAt:][:nameLength])
	binary.BigEndian.PutUint16(frame[typeAt:], unix.ETH_P_AF_IUCV) // The answer to a connect has no type.
	return true
}

// The characters of names, and the same in EBCDIC.
const (
	ascii  = " 0123456789abcdefABCDEFGHIJKLMNOPQRSTUVWXYZ"
	ebcdic = "\x40\xf0\xf1\xf2\xf3\xf4\xf5\xf6\xf7\xf8\xf9\x81\x82\x83\x84\x85\x86" +
		"\xc1\xc2\xc3\xc4\xc5\xc6\xc7\xc8\xc9\xd1\xd2\xd3\xd4\xd5\xd6\xd7\xd8\xd9\xe2\xe3\xe4\xe5\xe6\xe7\xe8\xe9"
)

// name reads the name at the start of field. It is empty for the guest without a name, which has only zeros.
func name(field []byte) string {
	var text []byte
	for _, c := range field[:nameLength] {
		if i := strings.IndexByte(ebcdic, c); i >= 0 {
			text = append(text, ascii[i])
		}
	}
	return strings.TrimRight(string(text), " ")
}

// putName writes a name to the start of field, padded with blanks. The name may have only characters of ascii.
func putName(field []byte, text string) {
	text += strings.Repeat(" ", nameLength)
	for i := range nameLength {
		field[i] = ebcdic[strings.IndexByte(ascii, text[i])]
	}
}

// ready waits until fd can be read, or pollMS have passed, and returns the events of poll(2).
func ready(fd int) int16 {
	fds := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}
	unix.Poll(fds, pollMS) // After a signal there are no events, and the caller asks again.
	return fds[0].Revents
}

// load is the instruction of classic BPF that loads the word at an offset.
func load(offset uint32) unix.SockFilter {
	return unix.SockFilter{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: offset}
}

// jumpIf compares the loaded word with value, and skips the number of instructions that is given for the outcome.
func jumpIf(value uint32, skipEqual, skipUnequal uint8) unix.SockFilter {
	return unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: value, Jt: skipEqual, Jf: skipUnequal}
}

// result is the instruction that ends a filter with a value. For a socket, that is how many bytes to keep.
func result(value uint32) unix.SockFilter {
	return unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: value}
}

func program(code []unix.SockFilter) *unix.SockFprog {
	return &unix.SockFprog{Len: uint16(len(code)), Filter: &code[0]}
}

//go:build linux

// Package blockdev reads and writes block devices around all caches, one whole
// sector or more at a time, as a disk that several machines share needs it
// (open(2), O_DIRECT and O_SYNC). It finds devices through sysfs, sees what
// they are used for, and puts a limit on calls that the kernel may never
// finish.
package blockdev

import (
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

var (
	// ErrNotBlock means that the path is not a block device. Options.File allows files.
	ErrNotBlock = errors.New("not a block device")
	// ErrReadOnly means that the device is to be written, and the kernel lets nobody.
	ErrReadOnly = errors.New("the device is read-only")
	// ErrAlign means that an offset or a length is not a whole number of sectors. That is a bug in the caller.
	ErrAlign = errors.New("not whole sectors")
	// ErrTimeout means that the device did not answer within the limit, and may still.
	ErrTimeout = errors.New("the device did not respond in time")
	// ErrStuck means that an earlier call that ran into its limit is still under way.
	ErrStuck = errors.New("the device has not yet answered an earlier call")
)

// Options say how Open opens a device.
type Options struct {
	// Write opens for writing too; without it WriteAt fails.
	Write bool
	// File is a sector size in bytes. Unless it is 0, the path may also be a regular file, which then has sectors of
	// that size. This is for tests and images. O_DIRECT is left out where the file system does not have it.
	File int
}

// allowsAsFile reports whether a file may stand in for a block device.
func (o Options) allowsAsFile(st os.FileInfo) bool { return o.File != 0 && st.Mode().IsRegular() }

// Device is an open block device. Safe for concurrent use; calls take turns.
type Device struct {
	path   string
	f      *os.File
	sector int
	size   int64

	mu  sync.Mutex
	buf []byte // page aligned, from mmap(2)
}

// Open opens a device. Other systems and other processes may have it open.
func Open(path string, o Options) (*Device, error) {
	// Check the type first. Opening another kind of file may block (a FIFO) or have an effect (a tape, a watchdog).
	st, err := os.Stat(path)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", path, errors.Unwrap(err)) // err itself would repeat the path.
	}
	if _, block := number(st); !block && !o.allowsAsFile(st) {
		return nil, fmt.Errorf("open %s: %w", path, ErrNotBlock)
	}
	flags := unix.O_RDONLY
	if o.Write {
		flags = unix.O_RDWR
	}
	f, err := os.OpenFile(path, flags|unix.O_SYNC|unix.O_DIRECT|unix.O_CLOEXEC, 0)
	if errors.Is(err, unix.EINVAL) { // O_DIRECT is not supported, so this is a file and not a block device.
		if o.File == 0 {
			return nil, fmt.Errorf("open %s: %w", path, ErrNotBlock)
		}
		f, err = os.OpenFile(path, flags|unix.O_SYNC|unix.O_CLOEXEC, 0)
	}
	if err != nil {
		return nil, err
	}
	d := &Device{path: path, f: f}
	if err := d.measure(o); err != nil {
		f.Close()
		return nil, fmt.Errorf("open %s: %w", path, err)
	}
	return d, nil
}

// measure sets the sector size and the size of the device. It checks the type again, because the path may have been
// replaced since Open checked it.
func (d *Device) measure(o Options) error {
	st, err := d.f.Stat()
	if err != nil {
		return err
	}
	if !isBlockDevice(st) {
		if !o.allowsAsFile(st) {
			return ErrNotBlock
		}
		d.sector, d.size = o.File, st.Size()
		return nil
	}
	// The kernel writes an int of four bytes (BLKSSZGET of linux/fs.h), which
	// IoctlGetInt would look for in eight: wrong on a big-endian machine.
	sector, err := unix.IoctlGetUint32(int(d.f.Fd()), unix.BLKSSZGET)
	if err != nil {
		return fmt.Errorf("get its sector size: %w", err)
	}
	d.sector = int(sector)
	// Opening a read-only device for writing may succeed. This check only reports that early, so its own failure is
	// ignored: the first write would fail anyway.
	ro, err := unix.IoctlGetUint32(int(d.f.Fd()), unix.BLKROGET)
	readOnly := err == nil && ro != 0
	if o.Write && readOnly {
		return ErrReadOnly
	}
	if d.size, err = d.f.Seek(0, io.SeekEnd); err != nil {
		return fmt.Errorf("get its size: %w", err)
	}
	return nil
}

// SectorSize is the logical sector size in bytes.
func (d *Device) SectorSize() int { return d.sector }

// Size is the device's size in bytes.
func (d *Device) Size() int64 { return d.size }

// ReadAt reads len(b) bytes at an offset. Both must be multiples of the sector size. If the device ends before b is
// full, the error wraps io.ErrUnexpectedEOF.
func (d *Device) ReadAt(b []byte, offset int64) error {
	err := d.withAlignedBuffer(len(b), offset, func(buf []byte) error {
		err := d.transfer(unix.Pread, buf, offset, io.ErrUnexpectedEOF)
		if err == nil {
			copy(b, buf)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("read %s at %d: %w", d.path, offset, err)
	}
	return nil
}

// WriteAt writes b at an offset. Both the length and the offset must be multiples of the sector size. If it returns
// nil, the device has acknowledged the data.
func (d *Device) WriteAt(b []byte, offset int64) error {
	err := d.withAlignedBuffer(len(b), offset, func(buf []byte) error {
		copy(buf, b)
		return d.transfer(unix.Pwrite, buf, offset, io.ErrShortWrite)
	})
	if err != nil {
		return fmt.Errorf("write %s at %d: %w", d.path, offset, err)
	}
	return nil
}

// transfer repeats a system call until all of buf is done. It returns the error short if a call transfers no bytes.
func (d *Device) transfer(call func(int, []byte, int64) (int, error), buf []byte, offset int64, short error) error {
	for done := 0; done < len(buf); {
		n, err := call(int(d.f.Fd()), buf[done:], offset+int64(done))
		if errors.Is(err, unix.EINTR) {
			continue
		}
		switch {
		case err != nil:
			return err
		case n == 0:
			return short
		default:
			done += n
		}
	}
	return nil
}

// withAlignedBuffer checks that n and offset are whole sectors, and calls f with a buffer of n bytes that is aligned
// as O_DIRECT requires. It holds d.mu meanwhile.
func (d *Device) withAlignedBuffer(n int, offset int64, f func([]byte) error) error {
	wholeSectors := offset%int64(d.sector) == 0 && n%d.sector == 0
	if offset < 0 || !wholeSectors {
		return ErrAlign
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.buf) < n {
		buf, err := unix.Mmap(-1, 0, n, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
		if err != nil {
			return fmt.Errorf("get an aligned buffer of %d bytes: %w", n, err)
		}
		d.freeBuffer()
		d.buf = buf
	}
	return f(d.buf[:n])
}

func (d *Device) freeBuffer() {
	if d.buf != nil {
		_ = unix.Munmap(d.buf)
		d.buf = nil
	}
}

// Close closes the device. It waits for a call under way.
func (d *Device) Close() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.freeBuffer()
	return d.f.Close()
}

// Storage is the device that Limited wraps.
type Storage interface {
	SectorSize() int
	ReadAt(b []byte, offset int64) error
	WriteAt(b []byte, offset int64) error
}

// Limited puts a time limit on each call of a device. The kernel cannot cancel disk I/O, so a call that times out
// keeps running in its own goroutine, with its own buffer. Until it ends, all further calls fail at once with
// ErrStuck. It is safe for concurrent use; calls take turns.
type Limited struct {
	d         Storage
	limit     time.Duration
	mu        sync.Mutex
	stuckCall chan error // It gets the result of the call that has timed out, and is nil if there is none.
}

// Limit wraps a device. The caller closes the device itself, in the background
// if a call is stuck.
func Limit(d Storage, limit time.Duration) *Limited { return &Limited{d: d, limit: limit} }

// SectorSize returns the device's sector size in bytes.
func (l *Limited) SectorSize() int { return l.d.SectorSize() }

// ReadAt reads from the device within the time limit.
func (l *Limited) ReadAt(b []byte, offset int64) error {
	own := make([]byte, len(b))
	if err := l.do(func() error { return l.d.ReadAt(own, offset) }); err != nil {
		return err
	}
	copy(b, own)
	return nil
}

// WriteAt writes to the device within the time limit. After ErrTimeout the bytes
// may or may not be written, now or later.
func (l *Limited) WriteAt(b []byte, offset int64) error {
	own := append([]byte(nil), b...)
	return l.do(func() error { return l.d.WriteAt(own, offset) })
}

func (l *Limited) do(f func() error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.stuckCall != nil {
		select {
		case <-l.stuckCall:
			l.stuckCall = nil
		default:
			return ErrStuck
		}
	}
	done := make(chan error, 1)
	go func() { done <- f() }()
	t := time.NewTimer(l.limit)
	defer t.Stop()
	select {
	case err := <-done:
		return err
	case <-t.C:
		l.stuckCall = done
		return fmt.Errorf("%w (%g s)", ErrTimeout, l.limit.Seconds())
	}
}

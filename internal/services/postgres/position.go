// This file says which data a copy holds. It reads the files, so the answer is the same in every state of the server.

package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/agents"
)

// These limits are our choice.
const (
	// readLimit is for finding the end of the WAL. That reads about one segment.
	readLimit = 5 * time.Second
	// glanceLimit is for a question or a read that an action can do without.
	glanceLimit = 400 * time.Millisecond
	// readTries is how often the files are read. A running server may change them meanwhile.
	readTries = 3
)

// These are the offsets of the fields in pg_control. Its checksum is at the end of what a version uses of controlSize.
const controlSystem, controlCheckpoint, controlTimeline, controlFields, controlSize = 0, 32, 48, 56, 512

var errControl = errors.New("global/pg_control is damaged")

// dataFolder opens the files of a data folder until its context ends. It does not wait for a named pipe.
type dataFolder struct {
	ctx  context.Context
	path string
}

// Open implements fs.FS.
func (d dataFolder) Open(name string) (fs.File, error) {
	if d.ctx.Err() != nil {
		return nil, d.ctx.Err()
	}
	return os.OpenFile(d.path+"/"+name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
}

// inData calls read as the server's user. It returns after the limit even if the disk hangs.
func inData[T any](ctx context.Context, p instance, limit time.Duration, read func(fs.FS) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var result, none T
	done := make(chan error, 1)
	go func() {
		done <- p.asOwner(func() (err error) {
			result, err = read(dataFolder{ctx, p.Env.FS.Path(p.data)})
			return err
		})
	}()
	select {
	case err := <-done:
		return result, err
	case <-ctx.Done():
		return none, fmt.Errorf("the disk does not answer: %w", ctx.Err())
	}
}

// readHead returns the first bytes of a file, at most limit.
func readHead(data fs.FS, name string, limit int64) ([]byte, error) {
	file, err := data.Open(name)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return io.ReadAll(io.LimitReader(file, limit))
}

// checkpoint is the record at which a recovery of the data begins.
type checkpoint struct {
	system, timeline uint64
	at               lsn
	// backup is where the WAL of a backup begins that has never been started, or 0.
	backup lsn
}

// missingWAL is the error for data without the WAL of their checkpoint.
type missingWAL struct{ checkpoint }

func (m missingWAL) Error() string { return fmt.Sprintf("pg_wal lacks the checkpoint at %v", m.at) }

func parseControl(file []byte) (checkpoint, error) {
	for size := controlFields; size+crc32.Size <= len(file); size += crc32.Size {
		if crc32.Checksum(file[:size], castagnoli()) == native.Uint32(file[size:]) {
			return checkpoint{native.Uint64(file[controlSystem:]), uint64(native.Uint32(file[controlTimeline:])),
				lsn(native.Uint64(file[controlCheckpoint:])), 0}, nil
		}
	}
	return checkpoint{}, errControl
}

// readCheckpoint reads the control file, and the label that a base backup or a rewind leaves for the first start.
func readCheckpoint(data fs.FS) (checkpoint, error) {
	file, err := readHead(data, "global/pg_control", controlSize)
	if err != nil {
		return checkpoint{}, err
	}
	c, err := parseControl(file)
	if err != nil {
		return c, err
	}
	label, err := readHead(data, "backup_label", maxConf)
	if errors.Is(err, fs.ErrNotExist) {
		return c, nil
	}
	for line := range strings.Lines(string(label)) {
		if at, found := strings.CutPrefix(line, "CHECKPOINT LOCATION:"); found {
			c.at = parseLSN(at)
		}
		start, name, _ := strings.Cut(line, "(file ")
		if start, found := strings.CutPrefix(start, "START WAL LOCATION:"); found && isWALFile(name) {
			c.backup = parseLSN(start)
			c.timeline, _ = strconv.ParseUint(name[:timelineDigits], 16, 32) // isWALFile has checked the digits
		}
	}
	return c, err
}

// readFormat takes the format from the first of the files in pg_wal that belongs to a database.
func readFormat(data fs.FS, files []fs.DirEntry, c checkpoint) (walFormat, error) {
	for _, file := range files {
		if len(file.Name()) != walNameLength || !isWALFile(file.Name()) {
			continue
		}
		head, err := readHead(data, "pg_wal/"+file.Name(), longPageHeader)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return walFormat{}, err
		}
		var header [longPageHeader]byte
		copy(header[:], head)
		if format, ok := parseFormat(header); ok && format.system == c.system {
			return format, nil
		}
	}
	return walFormat{}, missingWAL{c}
}

// holding is what the WAL of a copy holds.
type holding struct {
	walFormat
	// history leads to the last complete record. stop is behind its bytes, and end behind the padding that follows.
	history   history
	stop, end lsn
	// received is how far the running standby says that it has flushed, or 0. damaged says that this is beyond
	// a record that cannot be read.
	received lsn
	damaged  bool
}

func (h holding) position() resource.Position {
	return h.history.position(strconv.FormatUint(h.system, 10), h.end)
}

// position returns the position of a database whose WAL ends somewhere in this history.
func (h history) position(system string, end lsn) resource.Position {
	all := make([]resource.Timeline, len(h))
	for i, t := range h {
		all[i] = resource.Timeline{ID: uint32(t.id), Begin: uint64(t.begin)}
	}
	return resource.NewPosition(system, all, uint64(end))
}

// readHistory returns the newest history that leads through the checkpoint, and whose last timeline has a record.
// A history file alone proves nothing: a standby fetches it early, and a promotion that fails may leave it behind.
func readHistory(data fs.FS, files []fs.DirEntry, format walFormat, c checkpoint) (history, error) {
	for _, file := range slices.Backward(files) {
		digits, found := strings.CutSuffix(file.Name(), ".history")
		id, err := strconv.ParseUint(digits, 16, 32)
		if !found || err != nil || id < c.timeline {
			continue
		}
		text, err := readHead(data, "pg_wal/"+file.Name(), maxConf)
		h := parseHistory(id, string(text))
		if err != nil || id == c.timeline {
			return h, err
		}
		if i := slices.IndexFunc(h, func(t timeline) bool { return t.id == c.timeline }); i < 0 || h.end(i) <= c.at {
			continue
		}
		r := walReader{walFormat: format, history: h, data: data}
		first, ok := r.read(h[len(h)-1].begin, anyLink)
		r.close()
		if ok && first.manager == walManager || r.err != nil {
			return h, r.err
		}
	}
	return parseHistory(c.timeline, ""), nil
}

// readHolding finds the end of the WAL in a data folder. replayed and received are from a running standby, or 0.
func readHolding(data fs.FS, replayed, received lsn) (holding, error) {
	c, err := readCheckpoint(data)
	if err != nil {
		return holding{}, err
	}
	files, err := fs.ReadDir(data, "pg_wal")
	if err != nil {
		return holding{}, err
	}
	r := walReader{data: data}
	defer r.close()
	if r.walFormat, err = readFormat(data, files, c); err != nil {
		return holding{}, err
	}
	if r.history, err = readHistory(data, files, r.walFormat, c); err != nil {
		return holding{}, err
	}
	floor := max(c.at, r.history[len(r.history)-1].begin)
	last, found := r.last(floor, r.lastSegment(max(floor, replayed)), noLimit)
	if !found {
		return holding{}, cmp.Or[error](r.err, missingWAL{c})
	}
	if last.stop > received {
		r.flush(last)
	}
	return holding{r.walFormat, r.history, last.stop, max(last.end, replayed), received,
		last.end >= replayed && r.at <= received}, r.err
}

// holds returns what the data hold now.
func (p instance) holds(ctx context.Context) (holding, error) {
	var replayed, received lsn
	if p.postmaster() != 0 {
		asking, cancel := context.WithTimeout(ctx, glanceLimit)
		row, _ := p.row(asking, 2,
			"SELECT pg_last_wal_replay_lsn(), pg_last_wal_receive_lsn() WHERE pg_is_in_recovery()")
		cancel()
		replayed, received = parseLSN(row[0]), parseLSN(row[1])
	}
	return p.readHolding(ctx, replayed, received)
}

func (p instance) readHolding(ctx context.Context, replayed, received lsn) (holding, error) {
	own, err := inData(ctx, p, readLimit, func(data fs.FS) (own holding, err error) {
		for range readTries {
			own, err = readHolding(data, replayed, received)
			if !errors.Is(err, errControl) && !errors.As(err, &missingWAL{}) {
				break // a second fsync would hide the failure of the first
			}
		}
		return own, err
	})
	if err != nil {
		return own, fmt.Errorf("find the end of the WAL in %s: %w", p.data, err)
	}
	return own, nil
}

// reportPosition sets Report.Position, if that can be known. It returns an error unless the data are usable.
func (p instance) reportPosition(ctx context.Context) (holding, error) {
	if why := p.unusable(); why != nil {
		if _, err := p.hasData(); err == nil {
			p.Report.Position = &resource.Position{}
		}
		return holding{}, why
	}
	own, err := p.holds(ctx)
	if err == nil {
		p.Report.Position = new(own.position())
	}
	return own, err
}

// tellPosition is reportPosition for an action that succeeds without it.
func (p instance) tellPosition(ctx context.Context) {
	if _, err := p.reportPosition(ctx); p.Report.Position == nil {
		p.Warn(err)
	}
}

// intact returns an error if a recovery would end before the end of what the standby has confirmed.
func (p instance) intact(own holding) error {
	if !own.damaged {
		return nil
	}
	return fmt.Errorf("the standby in %s has WAL up to %v, but its files are damaged at %v; "+
		"promote another copy, and look at this disk", p.data, own.received, own.end)
}

func (p instance) reach(ctx context.Context) (err error) {
	wanted, ok := resource.ParsePosition(p.meta("position"))
	if !ok {
		return p.Misconfigured("%q is not a position", p.meta("position"))
	}
	var own holding
	p.poll(ctx, syncLimit, func() bool { // WAL may be on its way
		own, err = p.reportPosition(ctx)
		has := own.position()
		return err != nil || has.Contains(wanted) || has.System != wanted.System || p.postmaster() == 0
	})
	switch has := own.position(); {
	case err != nil:
		return err
	case has.Contains(wanted):
		return p.intact(own)
	case has.System != wanted.System:
		return fmt.Errorf("%s holds another database (system identifier %s, not %s); mount the right disk, or "+
			"promote another copy", p.data, has.System, wanted.System)
	default:
		return fmt.Errorf("%s holds WAL up to %v, and lacks commits up to %v; promote a copy that has them",
			p.data, has, wanted)
	}
}

// confirmed is what a primary remembers of its last position.
type confirmed struct {
	// own is from the first look at the files. The history of a primary does not change.
	own holding
	// position is the last end of a record up to flushed, or nil.
	flushed  lsn
	position *resource.Position
}

// reportFlushed reports the last record of a primary that ends at flushed or before. That reads a page or two.
func (p instance) reportFlushed(ctx context.Context, flushed lsn) {
	c := &p.confirmed
	if flushed != c.flushed { // so a disk that hangs is asked only once
		known := c.own
		own, err := inData(ctx, p, glanceLimit, func(data fs.FS) (holding, error) {
			return readFlushed(data, known, flushed)
		})
		*c = confirmed{own: own, flushed: flushed}
		if err == nil && own.end != 0 {
			c.position = new(own.position())
		} else if !errors.Is(err, context.DeadlineExceeded) {
			c.flushed = 0
		}
	}
	p.Report.Position = c.position
}

// readFlushed returns own with the end of the last record up to flushed, or with 0. own may be the zero value.
func readFlushed(data fs.FS, own holding, flushed lsn) (_ holding, err error) {
	if own.history == nil {
		if own, err = readHolding(data, 0, noLimit); err != nil {
			return holding{}, err
		}
	}
	r := walReader{walFormat: own.walFormat, history: own.history, data: data}
	defer r.close()
	last, _ := r.last(own.history[len(own.history)-1].begin, flushed-1, flushed)
	own.stop, own.end = last.stop, last.end
	return own, r.err
}

// stopReceiving leaves a running standby without a primary, so that its WAL stays as it is.
func (p instance) stopReceiving(ctx context.Context) error {
	if p.postmaster() == 0 {
		return nil
	}
	asking, cancel := context.WithTimeout(ctx, reloadLimit+syncLimit)
	defer cancel()
	err := p.replicate(asking, "")
	if gone, _ := p.await(asking, restWait, "NOT EXISTS (SELECT FROM pg_stat_wal_receiver)"); gone {
		return err
	}
	// A replay that is paused, or waits for a query, does not end the receiver. It starts no new one either.
	for _, pid := range p.processes().InData() {
		if strings.Contains(p.ReadText(agents.ProcFile(pid, "cmdline")), ": walreceiver") {
			_ = p.m.Kill(pid, agents.SIGTERM) // what counts is whether it ends
			if !p.poll(ctx, syncLimit, func() bool { return !agents.Alive(p.Call, pid) }) {
				return cmp.Or(err, later("the server in %s does not stop receiving WAL", p.data))
			}
		}
	}
	return err
}

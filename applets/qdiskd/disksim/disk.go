package disksim

import (
	"errors"
	"math/rand/v2"
	"time"

	"github.com/haobox/haobox/applets/qdiskd/quorumdisk"
	"github.com/haobox/haobox/internal/cluster/clustersim"
)

// epoch is the wall clock at the start, in Unix seconds.
const epoch = 1_300_000_000

// HealthyLatency is the longest time that a call of a healthy disk takes.
const HealthyLatency = 20 * time.Millisecond

// errIO is the error of a failed path to the disk.
var errIO = errors.New("input/output error")

// Disk is a quorum disk that machines share, in the time of a simulated cluster. Each node has a status block for its
// heartbeat, and a fence block for fencing through the disk. It is not safe for concurrent use.
type Disk struct {
	// Slow is the longest time of a call. Torn is the probability that a write leaves a half-written block, for a
	// while or forever.
	Slow time.Duration
	Torn float64

	sim    *clustersim.Sim
	rng    *rand.Rand
	blocks quorumdisk.Blocks
	fence  quorumdisk.FenceBlocks
}

// NewDisk returns an empty disk as mkqdisk makes it.
func NewDisk(sim *clustersim.Sim, rng *rand.Rand) *Disk {
	d := &Disk{Slow: HealthyLatency, sim: sim, rng: rng}
	for i := range d.blocks {
		d.blocks[i].Status = quorumdisk.Status{Node: uint32(i + 1), Timestamp: epoch}
	}
	return d
}

// EraseFenceBlock overwrites the fence block of a node with zeros.
func (d *Disk) EraseFenceBlock(node int) { d.fence[node-1] = quorumdisk.FenceBlock{} }

// Erase overwrites the whole disk with zeros.
func (d *Disk) Erase() {
	d.fence = quorumdisk.FenceBlocks{}
	for i := range d.blocks {
		d.blocks[i] = quorumdisk.Block{Err: quorumdisk.ErrHeaderCRC}
	}
}

// Snapshot returns a function that gives the disk its present content again.
func (d *Disk) Snapshot() (restore func()) {
	blocks, fence := d.blocks, d.fence
	return func() { d.blocks, d.fence = blocks, fence }
}

func (d *Disk) latency() time.Duration { return time.Duration(1 + d.rng.Int64N(int64(d.Slow))) }

// Path is the state of a machine's path to the disk.
type Path int

// Paths.
const (
	PathGood Path = iota
	PathFails
	PathHangs
	// PathSevered is like PathFails, but no write reaches the disk.
	PathSevered
)

func (p Path) fails() bool { return p == PathFails || p == PathSevered }

// String describes the state of the path.
func (p Path) String() string {
	switch p {
	case PathGood:
		return "it is good"
	case PathFails, PathSevered:
		return "calls fail"
	}
	return "calls hang"
}

// Port is a machine's path to the disk, across reboots. Calls run one after the other. A call that was under way
// when the machine or its daemon ended may still reach the disk. A hung call resumes when the path works again.
type Port struct {
	// FenceFails makes all calls for the fence blocks fail, as bad sectors do.
	FenceFails bool

	disk    *Disk
	path    Path
	stuck   []func() // calls that wait for the path
	queue   []request
	busy    bool
	process Process
	buffers *buffers
}

// A request is one I/O call. It goes through these steps:
//
//  1. It waits in Port.queue for the calls before it. Then it is called, and waits while the path hangs.
//  2. After about half of its latency, it reads or changes the disk.
//  3. After the rest, it calls finish with a delivery.
//  4. finish waits while the path hangs, and then while the machine is frozen. If the daemon is still alive, the
//     delivery runs, and the next request begins.
type request func(finish func(delivery))

// A delivery gives the result of a request to the daemon, by calling the tell function that the daemon has passed.
type delivery func()

// buffers are reused for the results of the reads of one daemon. Those would otherwise be a quarter of all allocations
// of a simulation run. Reuse is safe because the daemon has only one read of each kind under way. It keeps the last
// fence blocks that it got without an error, so two buffers take turns for those.
type buffers struct {
	blocks quorumdisk.Blocks
	fence  [2]quorumdisk.FenceBlocks
	// kept is the index in fence of the blocks that the daemon keeps.
	kept int
}

// Port returns a new, working path to the disk.
func (d *Disk) Port() *Port { return &Port{disk: d} }

// Open opens the disk for a new run of the daemon.
func (p *Port) Open(process Process) {
	p.queue, p.busy, p.process, p.buffers = nil, false, process, &buffers{}
}

// SetPath changes the state of the path to the disk. Hung calls resume unless the
// new path hangs too.
func (p *Port) SetPath(path Path) {
	p.path = path
	if path == PathHangs {
		return
	}
	all := p.stuck
	p.stuck = nil
	for _, do := range all {
		do()
	}
}

// reach calls do when the path lets a call through; that may be never.
func (p *Port) reach(do func()) {
	if p.path == PathHangs {
		p.stuck = append(p.stuck, do)
		return
	}
	do()
}

// call queues a request.
func (p *Port) call(r request) {
	p.queue = append(p.queue, r)
	p.next()
}

// next begins the first request of the queue, unless one is under way.
func (p *Port) next() {
	if p.busy || len(p.queue) == 0 {
		return
	}
	begin, process := p.queue[0], p.process
	p.queue, p.busy = p.queue[1:], true
	begin(func(deliver delivery) {
		p.reach(func() { p.deliverResult(process, deliver) })
	})
}

// deliverResult gives a result to the daemon that has made the request, and then begins the next request. On a frozen
// machine, After waits for the thaw. So the request under way still reaches the disk, but its result and the next
// request wait.
func (p *Port) deliverResult(process Process, deliver delivery) {
	process.After(0, func() {
		deliver()
		if process.Alive() { // Otherwise Open resets the port for the next daemon.
			p.busy = false
			p.next()
		}
	})
}

// Read reads all blocks.
func (p *Port) Read(tell func(*quorumdisk.Blocks)) {
	got := &p.buffers.blocks
	p.read(func(err error) delivery {
		*got = p.disk.blocks
		if err != nil {
			for i := range got {
				got[i].Err = err
			}
		}
		return func() { tell(got) }
	})
}

// ReadFence reads all fence blocks.
func (p *Port) ReadFence(tell func(*quorumdisk.FenceBlocks, error)) {
	b := p.buffers
	p.read(func(err error) delivery {
		if err != nil || p.FenceFails {
			return func() { tell(nil, errIO) }
		}
		b.kept = 1 - b.kept
		got := &b.fence[b.kept]
		*got = p.disk.fence
		return func() { tell(got, nil) }
	})
}

// read queues a read. Halfway through its latency, look takes the content of the disk, and returns its delivery.
func (p *Port) read(look func(error) delivery) {
	p.transfer(func(err error, _ time.Duration) delivery { return look(err) })
}

// transfer queues a request. access is its step 2, which reads or changes the disk. It gets the error of the path, if
// any, and the latency that is left.
func (p *Port) transfer(access func(err error, rest time.Duration) delivery) {
	d := p.disk
	p.call(func(finish func(delivery)) {
		p.reach(func() {
			before, rest := d.latency()/2, d.latency()/2
			d.sim.After(before, func() {
				var err error
				if p.path.fails() {
					err = errIO
				}
				deliver := access(err, rest)
				d.sim.After(rest, func() { finish(deliver) })
			})
		})
	})
}

// Write writes a block.
func (p *Port) Write(a quorumdisk.WriteBlock, tell func(error)) {
	b := p.disk.blocks.Node(a.Node)
	p.write(func() { *b = quorumdisk.Block{Status: a.Status} }, func() { b.Err = quorumdisk.ErrDataCRC }, tell)
}

// WriteFence writes the fence block of a node.
func (p *Port) WriteFence(node int, f quorumdisk.FenceBlock, tell func(error)) {
	b := &p.disk.fence[node-1]
	if p.FenceFails { // The call takes its time and changes nothing, just like a read.
		p.read(func(error) delivery { return func() { tell(errIO) } })
		return
	}
	p.write(func() { *b = f }, func() { *b = quorumdisk.FenceBlock{} }, tell)
}

// write queues a write. It calls land when the whole block is on the disk, and tear when only a part of it is.
func (p *Port) write(land, tear func(), tell func(error)) {
	d, process := p.disk, p.process
	p.transfer(func(err error, rest time.Duration) delivery {
		// A failed write may have reached the disk anyway.
		landsAnyway := p.path == PathFails && d.rng.IntN(2) == 0
		if err == nil || landsAnyway {
			if d.rng.Float64() < d.Torn {
				tear()
				completes := err == nil && process.Alive()
				if completes || d.rng.IntN(2) == 0 {
					d.sim.After(rest, land) // The rest of the block arrives. Otherwise it stays torn.
				}
			} else {
				land()
			}
		}
		return func() { tell(err) }
	})
}

// Clock is a machine's wall clock.
type Clock struct {
	// Stuck stops it.
	Stuck bool

	sim     *clustersim.Sim
	jump    int64
	stopped int64 // the last time that it has shown, which stays while it is Stuck
}

// NewClock returns a clock that is right.
func NewClock(sim *clustersim.Sim) *Clock { return &Clock{sim: sim, stopped: epoch} }

// Wall is the time it shows, in Unix seconds.
func (c *Clock) Wall() int64 {
	if !c.Stuck {
		c.stopped = epoch + c.jump + int64(c.sim.Now()/time.Second)
	}
	return c.stopped
}

// Jump sets it forward or, with a negative number of seconds, back.
func (c *Clock) Jump(seconds int64) { c.jump += seconds }

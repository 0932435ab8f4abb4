package quorumdisk

import "time"

// peer is what is known of another node.
type peer struct {
	// state is what this node thinks of it, block what was last on the disk.
	state State
	block Status
	// life is its incarnation that counts, evicted one that was evicted.
	life, evicted uint64
	beat          uint64 // time stamp of its last heartbeat
	known         bool   // read at least once
	misses, seen  int
	// changes counts heartbeats since the first look; that one may be of long ago.
	changes int
	// lastActive is when its heartbeat was last seen to change while it could
	// have had a vote, or the first look.
	lastActive time.Duration
}

// up reports whether the node counts.
func (p *peer) up() bool { return p.state >= StateInitializing && p.state != StateExiting }

// runs reports whether it could be master.
func (p *peer) runs() bool { return p.state == StateRunning || p.state == StateMaster }

// starts reports whether its block says that it is there, dead or not.
func (p *peer) starts() bool {
	return p.block.State >= StateInitializing && p.block.State != StateExiting
}

// dead reports whether its block is of a life that was evicted.
func (p *peer) dead() bool { return p.evicted != 0 && p.evicted == p.block.Incarnation }

// alive reports whether the node must be reckoned with in an election: it is
// up, or it was heard lately without being up yet. The original did not look
// at the latter, and two nodes could elect themselves at once.
func (p *peer) alive(tko int) bool {
	return p.up() || p.starts() && p.changes > 0 && p.misses <= tko && !p.dead()
}

// miss counts a cycle without a heartbeat, and reports whether that is worth a
// line.
func (p *peer) miss() bool {
	if p.state == StateNone && p.block.State < StateInitializing {
		return false
	}
	p.misses++
	return p.misses > 1 && p.state != StateNone
}

// look takes in the node's block, and reports whether it has a new heartbeat or
// needs none.
func (p *peer) look(now time.Duration, id int, b Status) bool {
	p.block = b
	switch {
	case !p.known:
		p.known, p.beat, p.lastActive = true, b.Timestamp, now
		if b.State >= StateInitializing {
			p.seen++
		}
	case b.Updater != uint32(id): // a notice of eviction is not its heartbeat
	case b.State < StateInitializing:
		p.beat = b.Timestamp
	case b.Timestamp == p.beat:
		return false
	default:
		p.misses, p.beat = 0, b.Timestamp
		p.seen++
		p.changes++
		if b.State >= StateRunning {
			p.lastActive = now
		}
	}
	return true
}

// news is what became of a node in a cycle.
type news int

const (
	newsNone news = iota
	newsLeaving
	newsLeft
	newsEvicted // the notice is on its block
	newsDown    // it fell silent
	newsSilent  // it is down, and no notice is on its block yet
	newsUndead  // it writes on after that
	newsUp
	newsMaster
)

// step is the rules of qdiskd for a cycle: the first that fits.
func (p *peer) step(id int, cfg *Config) (what news) {
	switch {
	case p.state == StateExiting:
		p.state = StateNone
		return newsLeaving
	case p.gone():
		return p.over()
	case p.silent(cfg.TKO):
		what = newsSilent
		if p.up() {
			what, p.seen = newsDown, 0
		}
		p.state, p.evicted = StateEvicted, p.life
		return what
	case p.dead() && p.writes(id):
		return newsUndead
	case p.seen > cfg.TKOUp && p.state < StateInitializing && p.starts() && !p.dead():
		p.life, p.evicted, p.state = p.block.Incarnation, 0, min(p.block.State, StateRunning)
		return newsUp
	case !p.up():
		return newsNone
	case p.state == StateRunning && p.block.State == StateMaster:
		what = newsMaster
	}
	p.state = p.block.State
	if p.life == 0 {
		p.life = p.block.Incarnation
	}
	return what
}

// gone reports whether the life that counts is over, by what its block says.
func (p *peer) gone() bool {
	return p.state >= StateEvicted && p.block.State <= StateEvicted || p.life != 0 && p.life != p.block.Incarnation
}

// silent reports whether others may act on its silence.
func (p *peer) silent(tko int) bool {
	return p.misses > tko && p.block.State >= StateInitializing && p.state != StateNone
}

// writes reports whether the last heartbeat is its own and a new one.
func (p *peer) writes(id int) bool {
	return p.block.Updater == uint32(id) && p.block.State >= StateInitializing && p.misses == 0
}

// over forgets a life that has ended.
func (p *peer) over() news {
	what := newsEvicted
	if p.block.State != StateEvicted {
		what, p.evicted = newsLeft, 0
	}
	p.life, p.seen, p.misses, p.changes, p.state = 0, 0, 0, 0, StateNone
	return what
}

// look takes in what is on the disk, and reports whether this is the end.
func (c *Core) look(all *Blocks) bool {
	broken := 0
	for i := range all {
		if all[i].Err != nil {
			broken++
		}
	}
	for id := 1; id <= MaxNodes; id++ {
		b := all.Node(id)
		switch {
		case b.Err != nil:
			c.unread(id, b.Err, broken == MaxNodes)
		case id != c.cfg.Node:
			if !c.peers[id].look(c.now.Mono, id, b.Status) {
				c.missed(id)
			}
		case c.overruled(b.Status):
			return true
		}
	}
	return false
}

// unread is a block that could not be read, or none of them.
func (c *Core) unread(id int, err error, none bool) {
	switch {
	case !none:
		c.fault(id, "Error reading node ID block %d: %v", id, err)
	case id == 1:
		c.fault(faultOfAll, "Error reading node ID block 1 and all others: %v", err)
	}
	// A torn block is neither a heartbeat of that node nor a fault of the path to the
	// disk. What the disk does not give says nothing of the node.
	switch {
	case !content(err):
		c.cycle.bad = true
	case id != c.cfg.Node:
		c.missed(id)
	}
}

func (c *Core) missed(id int) {
	if p := &c.peers[id]; p.miss() {
		c.logf(Debug, "Node %d missed an update (%d/%d)", id, p.misses, c.cfg.TKO)
	}
}

// judge finds out who is up, and evicts who is not.
func (c *Core) judge() {
	c.own.Online = 0
	for id := range c.peers {
		p := &c.peers[id]
		if !p.known {
			continue
		}
		switch p.step(id, &c.cfg) {
		case newsLeaving:
			c.logf(Info, "Node %d is about to leave", id)
		case newsLeft:
			c.logf(Notice, "Node %d shutdown", id)
		case newsEvicted:
			c.logf(Notice, "Node %d evicted", id)
		case newsDown:
			c.logf(Debug, "Node %d DOWN", id)
			c.notice(id)
		case newsSilent:
			c.notice(id)
		case newsUndead:
			c.logf(Critical, "Node %d is undead.", id)
			c.logf(Alert, "Writing eviction notice (again) for node %d", id)
			c.evict(id)
		case newsUp:
			c.logf(Debug, "Node %d is UP", id)
		case newsMaster:
			c.logf(Info, "Node %d is the master", id)
		}
		if p.up() {
			c.own.Online = c.own.Online.With(id)
		}
	}
}

// notice evicts a silent node, if this one is the master.
func (c *Core) notice(id int) {
	if c.own.State == StateMaster {
		c.logf(Notice, "Writing eviction notice for node %d", id)
		c.evict(id)
	}
}

// evict writes a notice into a node's block.
func (c *Core) evict(id int) {
	c.write(Status{
		Updater: uint32(c.cfg.Node), Timestamp: uint64(max(c.now.Wall, 0)), Node: uint32(id), State: StateEvicted,
	})
	if c.cfg.AllowKill && c.members.Has(id) {
		c.do(Kill{id})
	}
}

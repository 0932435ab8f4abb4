package main

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"
	"time"
)

// The judge of haobox status is an oracle: the nemesis takes it at its word.

// grace is the time for a node to learn what corosync or a check has found, before LAB_SLACK.
const grace = 3 * time.Second

type oracleState struct {
	// injectedAt is the time of the last fault.
	injectedAt time.Time
	// unseen: the command that was to show a fault to the cluster has not got that far.
	unseen atomic.Bool
	// lost is the node that was crashed on the judge's word.
	lost string
	// lie is set when haobox status has concealed an outage for too long.
	lie atomic.Pointer[final]
}

func (r *round) page(node string) (page, error) {
	text, err := r.lab.ask(node, toolLimit, "haobox status --json")
	if err != nil && text == "" { // its exit status is also 1 for a bad page
		return page{}, fmt.Errorf("haobox status does not answer: %w", err)
	}
	exitsZero := err == nil
	p, err := readPage(text, r.oracle)
	p.text, p.exitsZero = text, exitsZero
	if errors.Is(err, errNoOracle) {
		return p, final{err}
	}
	return p, err
}

// ringTime is the time in which corosync makes a new ring: the token, and the consensus timeout, which is 2 s longer.
func ringTime(token int) time.Duration {
	return 2*time.Duration(token)*time.Millisecond + 2*time.Second
}

func (r *round) ringLimit() time.Duration { return ringTime(r.conf.number("token")) }

// noticeLimit is how long a silent node may go unnoticed.
func (r *round) noticeLimit() time.Duration { return r.ringLimit() + grace*r.lab.slack }

// knowable says why the judge of a node cannot yet know of all faults of the round.
func (r *round) knowable(node string, missed map[string]bool) error {
	if r.busy.Load() > 0 {
		return errors.New("a command still runs")
	}
	s, _ := r.lab.status(node)
	for _, x := range r.steps {
		missed[x.node()] = missed[x.node()] || s.misses(x.node())
		if x.is(stalls|late) && !missed[x.node()] && time.Since(r.injectedAt) < r.noticeLimit() {
			return fmt.Errorf("%s is not yet missed", x.node())
		}
	}
	return nil
}

// lose asks the judge for the time of the step, while the round's faults last. If it names a node, that one crashes
// and stays off. All services that were started must then run on the others, with no repair and no operator.
func (r *round) lose(s step) error {
	console, missed := r.console(), map[string]bool{}
	// A command that waits for the repair would be a new fault afterwards, so the judge is not asked then.
	if err := r.until(r.noticeLimit()+again, func() error { return r.knowable(console, missed) }); err != nil ||
		r.unseen.Load() {
		return onlyFinal(err)
	}
	rank, _ := strconv.Atoi(s.arg(aRank))
	var p page
	if err := r.until(s.pause, func() (err error) {
		r.sleep(again - look)
		if p, err = r.page(console); err == nil && p.victim(rank, r.keep) == "" {
			return errors.New("no node can be lost")
		}
		return err
	}); err != nil {
		return onlyFinal(err)
	}
	r.lost = p.victim(rank, r.keep)
	r.keepOff(r.lost)
	if r.away = append(r.away, r.lost); s.arg(aCrash) == "hang" {
		r.hang(r.lost)
	} else {
		r.logoff(r.lost)
	}
	started := slices.DeleteFunc(p.in("started"), func(s string) bool {
		return !slices.Contains(r.conf.services(), s)
	})
	if err := r.until(r.limit,
		func() error { return r.twice(func() error { return r.survived(started) }) }); err != nil {
		return fmt.Errorf("%s said that %s can be lost, but then %w", console, r.lost, err)
	}
	return nil
}

func onlyFinal(err error) error {
	if errors.As(err, new(final)) {
		return err
	}
	return nil
}

// survived wants each of the services to answer from a node that has noticed the loss and has quorum.
func (r *round) survived(services []string) error {
	owners := r.lab.clients()
	for _, name := range services {
		if owners[name] == "" || owners[name] == r.lost {
			return fmt.Errorf("%s does not answer", name)
		}
		if s, err := r.lab.status(owners[name]); err != nil || !s.Quorate || !s.misses(r.lost) {
			return fmt.Errorf("%s, which runs %s, has no quorum without it", owners[name], name)
		}
	}
	return nil
}

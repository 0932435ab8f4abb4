// This file checks the history that "labtool write" has recorded against the database. Each write inserts a row, and
// swaps that row's number into the one-row table "head", which returns the number that was there before. So "head" is
// a register. If two primaries have taken writes, or a commit was lost, the history of that register is not
// linearizable. The library porcupine checks that.

package main

import (
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"
)

const (
	// window is the number of writes that porcupine gets at once. Its memory grows with the square of that.
	window     = 2000
	checkLimit = time.Minute // for one window, and for reading all rows
	// noRow is the number in the table head before the first write.
	noRow = "0"
)

// A swap is a write of the history. Times are microseconds since 1970.
type swap struct {
	row string
	// called is when it was sent, and answer when it was acknowledged. Without an answer, that is math.MaxInt64.
	called, answer int64
	// previous is the row that it has replaced in the table head. It is empty if the write was not acknowledged.
	previous string
}

// A history has the writes by their rows, and those that were acknowledged in the order of their answers.
type history struct {
	all          map[string]swap
	acknowledged []swap
}

// readHistory reads the file of "labtool write". That has a line "call ROW TIME" before each write, and
// "ok ROW TIME PREVIOUS WRITER" after each acknowledgement. A last line that is still being written is ignored.
func readHistory(text string) (history, error) {
	h := history{all: map[string]swap{}}
	for line := range strings.Lines(text[:strings.LastIndexByte(text, '\n')+1]) {
		fields := append(strings.Fields(line), "", "", "", "") // The padding makes missing fields empty.
		verb, row, timestamp, previous := fields[0], fields[1], fields[2], fields[3]
		at, err := strconv.ParseInt(timestamp, 10, 64)
		s, called := h.all[row]
		isCall := verb == "call" && !called
		isAnswer := verb == "ok" && called && previous != ""
		switch {
		case err == nil && isCall:
			s = swap{row: row, called: at, answer: math.MaxInt64} // it may take effect at any later time
		case err == nil && isAnswer:
			s.answer, s.previous = at, previous
			h.acknowledged = append(h.acknowledged, s)
		default:
			return h, fmt.Errorf("the history has a bad line: %q", line)
		}
		h.all[s.row] = s
	}
	if h.acknowledged == nil {
		return h, errors.New("no write was acknowledged")
	}
	return h, nil
}

// lost counts the acknowledged rows that are not among rows, which it sorts in place.
func (h history) lost(rows []string) (n int) {
	slices.Sort(rows)
	for _, s := range h.acknowledged {
		if _, found := slices.BinarySearch(rows, s.row); !found {
			n++
		}
	}
	return n
}

// pause is the longest time without an answer that ended after since, or lasts until now.
func (h history) pause(since, now int64) time.Duration {
	var longest int64
	last := h.acknowledged[0].answer
	for _, s := range h.acknowledged {
		if s.answer > since {
			longest = max(longest, s.answer-last)
		}
		last = s.answer
	}
	return time.Duration(max(longest, now-last)) * time.Microsecond
}

// register is the table head on one server that loses nothing. A write must return the row that was there, and leaves
// its own. An empty previous means that the answer is unknown, and fits any state.
var register = porcupine.Model{
	Init: func() any { return noRow },
	Step: func(state, row, previous any) (bool, any) { return previous == "" || previous == state, row },
}

// linearizable returns an error unless a single server could have given the answers after since. It checks windows
// that overlap by half. A write outside a window, or without an answer, counts only if one inside has seen it. Such a
// write is added with an unknown answer, and so can also give a later window its initial state.
func (h history) linearizable(since int64) error {
	for first := 0; first < len(h.acknowledged); first += window / 2 {
		part := h.acknowledged[first:min(first+window, len(h.acknowledged))]
		if part[len(part)-1].answer < since {
			continue
		}
		var ops []porcupine.Operation
		taken := map[string]bool{}
		take := func(s swap, previous string) {
			taken[s.row] = true
			ops = append(ops, porcupine.Operation{Input: s.row, Call: s.called, Output: previous, Return: s.answer})
		}
		for _, s := range part {
			take(s, s.previous)
		}
		for _, s := range part {
			if seen, known := h.all[s.previous]; known && !taken[seen.row] {
				take(seen, "")
			}
		}
		if result := porcupine.CheckOperationsTimeout(register, ops, checkLimit); result != porcupine.Ok {
			return fmt.Errorf("the answers from row %s to row %s are not linearizable: porcupine says %s",
				part[0].row, part[len(part)-1].row, result)
		}
	}
	return nil
}

// rows compares the history with the database. rest may have a time in seconds since 1970, from which on pauses and
// linearizability are checked. Lost rows are always counted over the whole history.
func rows(file, addr string, rest []string) error {
	sinceText := "0"
	if len(rest) > 0 {
		sinceText = rest[0]
	}
	seconds, err := strconv.ParseFloat(sinceText, 64)
	if err != nil {
		return err
	}
	since, now := int64(seconds*1e6), time.Now().UnixMicro()
	// The writer may still be running. The file is read first, so each write that it has is older than the query.
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	h, err := readHistory(string(text))
	if err != nil {
		return err
	}
	s, err := connect(addr, answerLimit)
	if err != nil {
		return fmt.Errorf("cannot read the rows: %w", err)
	}
	defer s.Close()
	present, err := s.query("select id from rows", checkLimit)
	if err != nil {
		return fmt.Errorf("cannot read the rows: %w", err)
	}
	lost := h.lost(present)
	fmt.Printf("%d of %d acknowledged rows lost, longest pause %.3f s\n",
		lost, len(h.acknowledged), h.pause(since, now).Seconds())
	if lost > 0 {
		return errors.New("acknowledged rows are lost")
	}
	return h.linearizable(since)
}

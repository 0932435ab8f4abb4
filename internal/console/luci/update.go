package luci

import (
	"bytes"
	"compress/gzip"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"hash/fnv"
	"hash/maphash"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// This file sends a live page as its difference from the one that the browser has. The unit is a line of HTML,
// so a template gives each thing that changes by itself a line of its own.

// updateHeader marks the request of a page that updates itself. It holds the tag of the last update, or any other
// word for none.
const updateHeader = "Luci-Update"

// update is the answer to such a request. luci.js joins its parts, and has the new page.
type update struct {
	Tag string `json:"tag"`
	// Parts holds new texts, and ranges of lines of the old page: the first one, and the one after the last.
	Parts []any `json:"parts"`
}

// These bounds are ours. The overview of 32 nodes has 3,600 lines, and a line takes 8 bytes.
const (
	maxLinesOfPage = 50_000
	maxSentLines   = 1_000_000
	maxSentPages   = 1000
)

// sentPages remembers what browsers have, as a checksum for each line. It forgets the oldest page first; that
// browser then gets a whole one. The zero value is ready for use.
type sentPages struct {
	mu    sync.Mutex
	pages []sentPage
	lines int
}

type sentPage struct {
	tag  string
	sums []uint64
}

var lineSeed = maphash.MakeSeed()

// exchange remembers a page in place of the one with the tag known, and returns that one, or nil.
func (s *sentPages) exchange(known string, p sentPage) (old []uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	forget := func(i int) {
		s.lines -= len(s.pages[i].sums)
		s.pages = slices.Delete(s.pages, i, i+1)
	}
	if i := slices.IndexFunc(s.pages, func(o sentPage) bool { return o.tag == known }); i >= 0 {
		old = s.pages[i].sums
		forget(i)
	}
	s.pages, s.lines = append(s.pages, p), s.lines+len(p.sums)
	for s.lines > maxSentLines || len(s.pages) > maxSentPages {
		forget(0)
	}
	return old
}

// update returns a page for the browser that has the one with the tag known.
func (s *sentPages) update(known string, html []byte) update {
	u := update{Tag: rand.Text()}
	if bytes.Count(html, []byte("\n")) > maxLinesOfPage {
		u.Parts = []any{string(html)}
		return u
	}
	lines := slices.Collect(bytes.Lines(html))
	sums := make([]uint64, len(lines))
	for i, line := range lines {
		sums[i] = maphash.Bytes(lineSeed, line)
	}
	old := s.exchange(known, sentPage{u.Tag, sums})
	where := make(map[uint64]int, len(old)) // counts from 1
	for i, sum := range old {
		where[sum] = i + 1
	}
	for i := 0; i < len(lines); {
		first := i
		if from := where[sums[i]] - 1; from >= 0 {
			end := min(len(lines), first+len(old)-from) // One of the two pages ends there.
			for i < end && old[from+i-first] == sums[i] {
				i++
			}
			u.Parts = append(u.Parts, [2]int{from, from + i - first})
			continue
		}
		for i < len(lines) && where[sums[i]] == 0 {
			i++
		}
		u.Parts = append(u.Parts, string(bytes.Join(lines[first:i], nil)))
	}
	return u
}

// elementID returns an id for the element that shows something. With it, luci.js moves the element if it gets another
// place in its list.
func elementID(of string) string {
	h := fnv.New64a()
	fmt.Fprint(h, of)
	return "e" + strconv.FormatUint(h.Sum64(), 36)
}

// sendUpdate answers a page that updates itself. Only updates are compressed. Another site cannot ask for one, so it
// cannot learn a page's text from the sizes of answers.
func (r *request) sendUpdate(html []byte) {
	u := r.s.sent.update(r.Header.Get(updateHeader), html)
	r.w.Header().Set("Content-Type", "application/json")
	var w io.Writer = r.w
	if strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
		r.w.Header().Set("Content-Encoding", "gzip")
		z := gzip.NewWriter(w)
		defer z.Close()
		w = z
	}
	e := json.NewEncoder(w)
	e.SetEscapeHTML(false)
	_ = e.Encode(u) // the browser may be gone
}

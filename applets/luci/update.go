// This file sends a live page, which is one that updates itself, as its difference from the one that the browser has.
// The unit is a line of HTML, so a template gives each thing that changes by itself a line of its own.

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

// updateHeader marks the request of a page that updates itself. It holds the tag of the last update, or any other
// word for none.
const updateHeader = "Luci-Update"

// update is the answer to such a request. luci.js joins its parts, and has the new page.
type update struct {
	Tag string `json:"tag"`
	// Parts are the pieces of the new page, in order. A string is new text. A [2]int is a range of lines to copy from
	// the old page: the first one, and the one after the last.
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

// exchange remembers p in place of the page with the tag known. It returns the checksums of that page, or nil.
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
	if bytes.Count(html, []byte("\n")) > maxLinesOfPage { // Such a page is sent whole, and is not remembered.
		u.Parts = []any{string(html)}
		return u
	}
	lines := slices.Collect(bytes.Lines(html))
	sums := make([]uint64, len(lines))
	for i, line := range lines {
		sums[i] = maphash.Bytes(lineSeed, line)
	}
	old := s.exchange(known, sentPage{u.Tag, sums})
	u.Parts = pageParts(lines, sums, old)
	return u
}

// pageParts returns update.Parts for a page. sums has the checksum of each of its lines, and old has those of the page
// in the browser. Lines with the same checksum count as equal.
func pageParts(lines [][]byte, sums, old []uint64) (parts []any) {
	oldIndex := make(map[uint64]int, len(old)) // If a line occurs several times, any of its places will do.
	for i, sum := range old {
		oldIndex[sum] = i
	}
	isNew := func(i int) bool {
		_, ok := oldIndex[sums[i]]
		return !ok
	}
	for i := 0; i < len(lines); {
		if from, ok := oldIndex[sums[i]]; ok { // Copy old lines for as long as the two pages agree.
			to := from
			for i < len(lines) && to < len(old) && old[to] == sums[i] {
				i++
				to++
			}
			parts = append(parts, [2]int{from, to})
			continue
		}
		first := i
		for i < len(lines) && isNew(i) {
			i++
		}
		parts = append(parts, string(bytes.Join(lines[first:i], nil)))
	}
	return parts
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

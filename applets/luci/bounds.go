// This file bounds the memory that one cluster can take, so that a hostile or broken node cannot take the console away
// from the other clusters. It bounds three things; package client bounds the nodes' other answers.
//   - The size of cluster.conf.
//   - The size of a page.
//   - The requests that run at a time. An admission has a few places, and a request needs more of them the larger
//     cluster.conf is. A request has its turn while it holds its places.
//
// The places of an admission are slots of a semaphore. The place of an element, as in maxPlace, is its path in
// cluster.conf. All numbers are our choice.

package luci

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/applets/haobox/monitor/doctor"
	"github.com/haobox/haobox/applets/ricci/client"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform/sizelimit"
)

// These limits are for cluster.conf.
var (
	maxParts, maxCells     = sizelimit.LuciParts.Max(), sizelimit.LuciCells.Max()
	maxChildren, maxInside = sizelimit.LuciChildren.Max(), sizelimit.LuciInside.Max()
	maxName, maxAttr       = sizelimit.LuciName.Max(), sizelimit.LuciAttribute.Max()
	maxPlace, maxActions   = sizelimit.LuciPath.Max(), sizelimit.LuciActions.Max()
	maxNodes               = sizelimit.ConfigNodes.Max()
	// maxTableRows bounds a table.
	maxTableRows = 2 * maxChildren
)

// oversize says what is too large in a cluster.conf.
type oversize string

func (o oversize) Error() string { return string(o) }

// checkSize refuses a cluster.conf that would make pages too large. It returns an oversize.
func checkSize(doc *xmldoc.Document) (err error) {
	// limit notes the first count that is too high in err.
	limit := func(e *xmldoc.Element, n, most int, what string) {
		if n > most && err == nil {
			const format = "cluster.conf is too large for luci: <%.40s> in line %d has %d %s, and the limit is %d; " +
				"reduce it, or use ccs"
			err = oversize(fmt.Sprintf(format, e.Name, e.Pos().Line, n, what, most))
		}
	}
	// walk checks e and its descendants, and returns their number without e. pathBytes is for the path of e's parent.
	var walk func(e *xmldoc.Element, pathBytes int) int
	walk = func(e *xmldoc.Element, pathBytes int) (inside int) {
		for _, a := range e.Attrs {
			if slices.Contains([]string{"name", "ref", "address"}, a.Name) {
				limit(e, len(a.Value), maxName, "bytes in its name")
			}
			limit(e, len(a.Name)+len(a.Value), maxAttr, "bytes in one attribute")
		}
		pathBytes += len(e.Name) + len(nameOf(e)) + len(`/[@name=""]`)
		limit(e, pathBytes, maxPlace, "bytes in its path")
		children := e.Elements()
		limit(e, len(children), maxChildren, "children")
		limit(e, len(e.ChildrenNamed("action")), maxActions, "actions")
		for _, c := range children {
			inside += 1 + walk(c, pathBytes)
		}
		if slices.Contains([]string{"clusternode", "service", "vm"}, e.Name) {
			limit(e, inside, maxInside, "elements inside")
		}
		return inside
	}
	walk(doc.Root, 0)
	nodes := 0
	for _, list := range doc.Root.ChildrenNamed("clusternodes") {
		nodes += len(list.Elements())
	}
	limit(doc.Root, nodes, maxNodes, "nodes")
	limit(doc.Root, nodes*len(element(doc.Root, "rm").Elements()), maxCells, "pairs of a node and a service")
	limit(doc.Root, len(doc.Bytes()), sizelimit.LuciConfig.Max(), "bytes")
	_, parts := measure(doc)
	limit(doc.Root, parts, maxParts, "elements, attributes and comments")
	return err
}

func measure(doc *xmldoc.Document) (elements, parts int) {
	doc.Root.Walk(func(e *xmldoc.Element) { elements, parts = elements+1, parts+len(e.Attrs)+len(e.Nodes) })
	return elements, parts
}

// refresh fetches the cluster.conf of a node. It returns how long the caller must rest before the next fetch, so that
// a node that keeps reporting new versions keeps neither the disk nor a processor busy.
func (c *cluster) refresh(node *peer) time.Duration {
	const restForPart = 20 * time.Microsecond // 2 s after the largest file
	doc, err := c.fetch(node, configKey(node.status))
	c.s.warn("read the cluster.conf of "+c.name, err)
	if _, is := errors.AsType[oversize](err); is || errors.Is(err, sizelimit.ErrExceeded) {
		text := fmt.Sprintf("Version %d of the configuration is not shown. %s",
			node.status.ConfigVersion, sentence(err))
		c.update(func() { c.refused = refusedConf{configKey(node.status), text} })
		return retryPause
	}
	if err != nil {
		return 0
	}
	_, parts := measure(doc)
	bytesAsParts := len(doc.Bytes()) * maxParts / sizelimit.LuciConfig.Max() // The largest file counts as maxParts.
	return time.Duration(max(parts, bytesAsParts)) * restForPart
}

// refusedConf is a cluster.conf that was too large: its configKey, and a sentence for users.
type refusedConf struct{ key, text string }

// oversizeNotices returns a notice if the newest cluster.conf is too large for luci, and otherwise nil.
func (s *snapshot) oversizeNotices() []notice {
	if s.refused.text == "" {
		return nil
	}
	if p := s.source(); p != nil && configKey(p.status) == s.refused.key {
		return []notice{{bad, s.refused.text}}
	}
	return nil
}

// withoutLists returns a copy of a peer without the lists in its status. A slow page must not
// keep the old lists of all nodes in memory.
func (p *peer) withoutLists() *peer {
	out := *p
	if p.status != nil {
		s := *p.status
		s.Problems, s.CanLose, s.Nodes, s.Services, s.Standby, s.Drills = nil, nil, nil, nil, nil, nil
		s.Systems, s.Hosts, s.Promises, s.LastErrors, s.Remarks, s.FencingNotes = nil, nil, nil, nil, nil, nil
		out.status = &s
	}
	return &out
}

const (
	// maxPage bounds the HTML of a page in bytes, and also the sum that chargePage counts. The overview of 32 nodes
	// has 1 MiB.
	maxPage = 4 << 20
	// maxProblems of a cluster are put into words. Pages show the first few, and count the others.
	maxProblems = 100

	errPageTooLarge = refusal("this page would be too large; narrow your search, or shorten the names in cluster.conf")
)

// pageBuffer refuses to grow beyond maxPage.
type pageBuffer struct{ bytes.Buffer }

func (b *pageBuffer) Write(p []byte) (int, error) {
	if b.Len()+len(p) > maxPage {
		return 0, errPageTooLarge
	}
	return b.Buffer.Write(p)
}

// chargePage returns a text that a page may have many times, or "" once they are too much together.
// show then refuses the page.
func (r *request) chargePage(text string) string {
	if r.repeatedBytes.Add(int64(len(text))) > maxPage {
		return ""
	}
	return text
}

// isTooLarge reports whether the page will be refused, so that a long loop can end.
func (r *request) isTooLarge() bool { return r.repeatedBytes.Load() > maxPage }

// takeOverflow reports whether a part of the page was left out because of its size. It resets the count of chargePage,
// so that the error page can be made.
func (r *request) takeOverflow(p *page) bool {
	return r.repeatedBytes.Swap(0) > maxPage ||
		slices.ContainsFunc(p.Cards, func(c *card) bool { return c != nil && len(c.Rows) > maxTableRows })
}

const (
	// admissionPlaces is how many requests for a small cluster run at a time.
	admissionPlaces = 6
	// A request takes one more place for each partsOfPlace parts of cluster.conf. An element counts as partsOfElement.
	partsOfPlace   = 25_000
	partsOfElement = 6
	// admissionLimit bounds the wait for places. It outlasts one examination by the doctor.
	admissionLimit = doctor.Limit + askLimit

	// maxUploads is how many requests for a cluster may have more than a form in memory.
	maxUploads = 2

	errBusy = refusal("luci is busy with other pages of this cluster; try again later")
)

// admission bounds how many requests for one cluster run at a time. They take their places in the order in which they
// come. Each field is a semaphore.
type admission struct {
	// queue has a single slot. A request holds it while it collects its places, so that two requests cannot each take
	// a part of what they need and then wait for each other.
	queue slots
	// places are held by the requests that have their turn.
	places slots
	// gathering has a single slot. The pages Doctor and Logs hold it too, because they keep the answers of all nodes.
	gathering slots
	// following is held instead of places by a request that follows a long operation.
	following slots
}

func newAdmission() admission {
	return admission{
		queue: make(slots, 1), places: make(slots, admissionPlaces),
		gathering: make(slots, 1), following: make(slots, admissionPlaces),
	}
}

// enter takes places until it has as many as it needs, which may change meanwhile. Call leave also after an error.
func (d admission) enter(ctx context.Context, need func() int) (leave func(), err error) {
	taken := 0
	leave = func() {
		for range taken {
			d.places.release()
		}
	}
	if err := d.queue.take(ctx); err != nil {
		return leave, err
	}
	defer d.queue.release()
	for ; taken < min(need(), admissionPlaces); taken++ {
		if err := d.places.take(ctx); err != nil {
			return leave, err
		}
	}
	return leave, nil
}

// extraPlaces is what a request for a cluster with this file takes beyond one place.
func extraPlaces(doc *xmldoc.Document) int {
	elements, parts := measure(doc)
	return max(parts, elements*partsOfElement) / partsOfPlace
}

// inTurn makes the requests for a cluster wait for their turn. Other clusters never wait.
//
// A viewer cannot hold up an operator. All requests of users who may only view the cluster have their own admission
// and their own connections to the nodes. The other users have one admission for pages and one for actions.
// Nobody has a place while a body is on its way.
func inTurn(to route) route {
	serve := to.serve
	ends := func(end string) bool { return strings.HasSuffix(to.pattern, end) }
	gathers := ends("/logs") || ends("/doctor") // These pages keep the answers of all nodes.
	least := 1
	if ends("/versions/{name}") {
		// An old file may be larger than the present one. With over half of the places, only one is read at a time.
		least = admissionPlaces/2 + 1
	}
	to.serve = func(r *request) error {
		c := r.scope.c
		if c == nil {
			return serve(r)
		}
		if r.scope.onlyViews() {
			r.Request = r.WithContext(client.AsViewer(r.Context()))
		}
		r.scope.state = nil // A request that waits must not keep an old cluster.conf in memory.
		leave, err := r.scope.awaitTurn(r.scope.admission(), gathers, least)
		r.scope.leaveTurn = sync.OnceFunc(leave)
		defer r.scope.leaveTurn()
		r.scope.state = c.snapshot()
		if err != nil {
			return err
		}
		return serve(r)
	}
	return to
}

// admission returns the one in which the request waits.
func (r *clusterScope) admission() admission {
	switch {
	case r.onlyViews():
		return r.c.viewing
	case r.acts():
		return r.c.posting
	}
	return r.c.reading
}

// awaitTurn receives the body, and then takes as many places as cluster.conf calls for, but no fewer than least. With
// gathers, it takes d.gathering first. Call leave also after an error.
func (r *clusterScope) awaitTurn(d admission, gathers bool, least int) (leave func(), err error) {
	ctx, cancel := context.WithTimeout(r.Context(), admissionLimit)
	defer cancel()
	release, err := r.receiveBody(ctx)
	if err != nil {
		return release, err
	}
	if gathers { // Such a request has no body, so release holds nothing yet, and can be replaced.
		if d.gathering.take(ctx) != nil {
			return release, errBusy
		}
		release = d.gathering.release
	}
	c := r.c
	leavePlaces, err := d.enter(ctx, func() int {
		c.mu.Lock()
		defer c.mu.Unlock()
		return max(least, 1+c.extraPlaces)
	})
	if err != nil {
		err = errBusy
	}
	return func() { leavePlaces(); release() }, err
}

// receiveBody reads the body of a POST into memory. Only a user who may configure can send more than a form. Call
// release also after an error. If a read fails, the handler gets that error when it reads again.
func (r *clusterScope) receiveBody(ctx context.Context) (release func(), err error) {
	release = func() {}
	if !r.posted() {
		return release, nil
	}
	var body bytes.Buffer
	rest := r.Body
	r.Body = io.NopCloser(io.MultiReader(&body, rest))
	_, err = io.CopyN(&body, rest, int64(sizelimit.LuciForm.Max())+1)
	switch {
	case err != nil: // The body has ended within that limit, or the read has failed.
		return release, nil
	case !r.may(access.Configure):
		return release, invalid(fmt.Errorf("without the right to configure, the request is %w",
			sizelimit.LuciForm.Err()))
	case r.c.uploading.take(ctx) != nil:
		return release, errBusy
	}
	_ = http.NewResponseController(r.w).SetReadDeadline(r.s.now().Add(readLimit)) // The wait has used up time.
	// io.EOF is the normal end. The handler meets any other error when it reads on from rest.
	_, _ = io.CopyN(&body, rest, int64(sizelimit.APIBody.Max()))
	return r.c.uploading.release, nil
}

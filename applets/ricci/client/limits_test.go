//go:build linux

package client

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/haobox/haobox/applets/ricci"
	"github.com/haobox/haobox/applets/ricci/nodetest"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform/sizelimit"
)

func TestBudget_FitReply(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("x", maxText-1)
	for text, want := range map[string]string{
		`"a\"[,\u00e4"`:                             `a"[,ä`,
		`"` + long + `ää"`:                          long + "ä…",
		`"` + long + `\u00e4b\"c"`:                  long + "ä…",
		`"` + long + `x"`:                           long + "x",
		`"` + long + strings.Repeat(long, 99) + `"`: long + "x…",
	} {
		var got struct{ A, B string }
		b := budget{perNode: 3 * maxText, cutTexts: true}
		reply, err := b.fitReply(*nodetest.Output(`{"A":` + text + `,"B":"b"}`))
		err = errors.Join(err, json.Unmarshal(reply.Output, &got))
		if err != nil || got.A != want || got.B != "b" {
			t.Errorf("%.20s: got %d bytes, %q, %v", text, len(got.A), got.B, err)
		}
	}
	key := `"` + long + long + `"`
	if reply, err := plainBudget.fitReply(*nodetest.Output(key)); err != nil || string(reply.Output) != key {
		t.Errorf("what is no prose was cut: %v", err)
	}
}

func TestClient_TooLarge(t *testing.T) {
	t.Parallel()
	holding := func(text string) ricci.Module {
		e := xmldoc.NewElement("cluster")
		e.Nodes = []xmldoc.Node{{Kind: xmldoc.KindOther, Raw: text}}
		return returns(ricci.XML("cluster.conf", e))
	}
	config := func(c *Client) error { _, err := c.Config(t.Context()); return err }
	status := func(c *Client) error { return watchOnce(t, c) }
	for name, tc := range map[string]struct {
		answer ricci.Module
		ask    func(*Client) error
		lie    nodetest.Lie
	}{
		"bytes":      {holding(strings.Repeat(" ", maxAnswer+smallAnswer)), config, nil},
		"attributes": {holding("<a" + strings.Repeat(` a=""`, 250_000)), config, nil},
		"lines":      {holding(strings.Repeat("\n", 250_000)), config, nil},
		"a share":    {ask: status, lie: hasStatus(`{"services":[` + strings.Repeat("{},", 2000) + `{}]}`)},
		"a reply":    {ask: status, lie: hasStatus(`{"node":"` + strings.Repeat("x", 2*maxAnswer) + `"}`)},
	} {
		c := scripted(t, func(*ricci.Request) ricci.Module { return tc.answer }, tc.lie)
		c.Allowance = NewAllowance()
		c.Allowance.Share(maxNodes)
		if err := tc.ask(c); !errors.Is(err, sizelimit.ErrExceeded) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestClient_ShortErrors(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("x", 10*maxText)
	inXML := func(r ricci.Response) *Client {
		return scripted(t, func(*ricci.Request) ricci.Module {
			return ricci.Module{Name: long, Responses: []ricci.Response{r}}
		}, nil)
	}
	for name, c := range map[string]*Client{
		"a failure": inXML(ricci.Response{Function: long,
			Vars: ricci.Vars{ricci.Bool("success", false), ricci.String("error_description", long)}}),
		"of the API": inXML(ricci.Response{APIError: long}),
		"in XML": inXML(ricci.Response{
			Vars: ricci.Vars{ricci.XML("y", xmldoc.NewElement("a "+long+`="" `+long+`=""`))}}),
		"in JSON":   scripted(t, nil, hasStatus(`{"ring":1`+strings.Repeat("0", len(long))+"}")),
		"a refusal": scripted(t, nil, func(rpc.Request) *rpc.Reply { return new(rpc.Refuse(errors.New(long))) }),
	} {
		err := watchOnce(t, c)
		if errors.Is(err, ErrUnsupported) { // It only speaks XML.
			_, err = c.Daemons(t.Context())
		}
		if err == nil || len(err.Error()) > 4*maxText {
			t.Errorf("%s: %.100v", name, err)
		}
	}
}

// TestMeter_Turns lets all nodes of a cluster hang in the middle of a large answer.
func TestMeter_Turns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		a := NewAllowance()
		var sent atomic.Int64
		start := func(size int) {
			ours, theirs := net.Pipe()
			context.AfterFunc(ctx, func() { ours.Close() })
			m := &meter{Conn: ours, turns: a.large}
			go func() {
				defer m.begin(ctx, maxAnswer)()
				_, _ = io.Copy(io.Discard, m)
			}()
			go func() {
				if _, err := theirs.Write(make([]byte, size)); err == nil {
					sent.Add(1)
				}
			}()
			synctest.Wait()
		}
		for range 10 {
			start(4 * smallAnswer)
		}
		start(smallAnswer / 2)
		if sent.Load() != maxLarge+1 {
			t.Errorf("%d answers were read, with the small one", sent.Load())
		}
	})
}

// TestMeter_ReadsAhead reads as TLS does once its buffer has grown.
func TestMeter_ReadsAhead(t *testing.T) {
	t.Parallel()
	ours, theirs := net.Pipe()
	defer ours.Close()
	go func() { _, _ = theirs.Write(make([]byte, 200)) }()
	m := &meter{Conn: ours}
	defer m.begin(t.Context(), 100)()
	if n, err := m.Read(make([]byte, 200)); n != 100 || err != nil {
		t.Errorf("read %d bytes with a limit of 100: %v", n, err)
	}
}

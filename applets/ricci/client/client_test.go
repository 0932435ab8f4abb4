//go:build linux

package client

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/haobox/monitor/nodeview"
	"github.com/haobox/haobox/applets/haobox/monitor/status"
	"github.com/haobox/haobox/applets/ricci"
	"github.com/haobox/haobox/applets/ricci/nodetest"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/transport"
)

// Real nodes are tested by TestDemoLuci. Here are the hostile ones, and those that hang.

// scripted returns a client of a node of cluster "z" that answers XML as f says, and the API as lie does.
func scripted(t *testing.T, f func(*ricci.Request) ricci.Module, lie nodetest.Lie) *Client {
	t.Helper()
	config, _, err := transport.ServerTLS{}.Config(transport.Endpoint{})
	if err != nil {
		t.Fatal(err)
	}
	address := nodetest.Attacker(t, config, "z", f, lie)
	c := &Client{Address: address.String(), Certificate: &config.Certificates[0], Cluster: "z",
		Dial: new(net.Dialer).DialContext, Clock: platform.SystemClock{}}
	if _, c.Fingerprint, err = c.Greet(t.Context()); err != nil {
		t.Fatal(err)
	}
	return c
}

func hasStatus(text string) nodetest.Lie {
	return func(rpc.Request) *rpc.Reply { return nodetest.Output(`{"status":` + text + "}") }
}

func returns(v ricci.Var) ricci.Module {
	return ricci.Module{Responses: []ricci.Response{{Vars: ricci.Vars{v, ricci.Bool("success", true)}}}}
}

func TestClient_SendsNoPasswordToStrangers(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		change func(*Client)
		want   error
	}{
		"another certificate": {func(c *Client) { c.Fingerprint = strings.Repeat("0", 64) }, ErrCertificate},
		"nothing pinned":      {func(c *Client) { c.Fingerprint = "" }, ErrCertificate},
		"another cluster":     {func(c *Client) { c.Cluster = "y" }, ErrOtherCluster},
	} {
		c := scripted(t, func(r *ricci.Request) ricci.Module {
			t.Errorf("%s: the node got %+v", name, r)
			return ricci.Module{}
		}, nil)
		tc.change(c)
		if _, err := c.Authenticate(t.Context(), "secret"); !errors.Is(err, tc.want) {
			t.Errorf("%s: %v, want %v", name, err, tc.want)
		}
	}
}

// watchOnce returns nil if Watch accepts the node's first status.
func watchOnce(t *testing.T, c *Client) error {
	ctx, done := context.WithCancel(t.Context())
	defer done()
	err := c.Watch(ctx, func(*status.Status) { done() })
	if ctx.Err() != nil {
		return nil
	}
	return err
}

func TestClient_HostileNode(t *testing.T) {
	t.Parallel()
	for want, text := range map[string]string{
		"too large":        `{"services":[` + strings.Repeat("0,", 20_000) + `0]}`,
		"257 nodes":        `{"nodes":[` + strings.Repeat("{},", maxNodes) + `{}]}`,
		"cannot unmarshal": `{"level":7}`,
		"another cluster":  `{"cluster":"y"}`,
	} {
		c := scripted(t, nil, hasStatus(text))
		if err := watchOnce(t, c); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

// A viewer who reloads a slow page must not use up the node's connections.
func TestClient_AbandonedQuestions(t *testing.T) {
	t.Parallel()
	giveUp := make(chan context.CancelFunc, 1)
	c := scripted(t, func(*ricci.Request) ricci.Module { return ricci.Module{} }, func(rpc.Request) *rpc.Reply {
		(<-giveUp)()
		<-t.Context().Done()
		return nil
	})
	for range maxCalls {
		ctx, cancel := context.WithCancel(AsViewer(t.Context()))
		giveUp <- cancel
		if _, err := Ask(ctx, c, nodeview.Doctor, rpc.None{}); !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
	}
	if err := c.Run(t.Context(), StopNode()); err != nil {
		t.Errorf("the operator: %v", err)
	}
	if _, err := c.Daemons(t.Context()); err != nil {
		t.Errorf("a page of the operator: %v", err)
	}
	ctx, cancel := context.WithTimeout(AsViewer(t.Context()), 100*time.Millisecond)
	defer cancel()
	if _, err := Ask(ctx, c, nodeview.Doctor, rpc.None{}); !strings.Contains(fmt.Sprint(err), "earlier requests") {
		t.Errorf("one more question: %v", err)
	}
}

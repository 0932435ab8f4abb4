package client

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/console/ricci"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/transport"
)

// Real nodes are tested by TestDemoLuci. Here are the hostile ones, and those that hang.

// scripted returns a client of a node of cluster "z" that answers as f says.
func scripted(t *testing.T, f func(*ricci.Request) ricci.Module) *Client {
	t.Helper()
	config, _, err := transport.ServerTLS{}.Config(transport.Endpoint{})
	if err != nil {
		t.Fatal(err)
	}
	l, err := tls.Listen("tcp", "127.0.0.1:0", config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	serve := func(raw net.Conn) {
		defer raw.Close()
		c, a := ricci.NewConn(raw), ricci.Answer{Hello: ricci.Hello{Authenticated: true, Hostname: "n1", Cluster: "z"}}
		for c.Send(a.Element()) == nil {
			e, err := c.Receive(ricci.MaxMessage)
			if err != nil {
				return
			}
			r, _ := ricci.ParseRequest(e)
			a.Batch = &ricci.Batch{ID: 1, Modules: []ricci.Module{f(r)}}
		}
	}
	go func() {
		for raw, err := l.Accept(); err == nil; raw, err = l.Accept() {
			go serve(raw)
		}
	}()
	c := &Client{Address: l.Addr().String(), Certificate: &config.Certificates[0], Cluster: "z",
		Dial: new(net.Dialer).DialContext, Clock: platform.SystemClock{}}
	if _, c.Fingerprint, err = c.Greet(t.Context()); err != nil {
		t.Fatal(err)
	}
	return c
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
		})
		tc.change(c)
		if _, err := c.Authenticate(t.Context(), "secret"); !errors.Is(err, tc.want) {
			t.Errorf("%s: %v, want %v", name, err, tc.want)
		}
	}
}

func TestClient_HostileNode(t *testing.T) {
	t.Parallel()
	for want, text := range map[string]string{
		"too large":        `{"services":[` + strings.Repeat("0,", 20_000) + `0]}`,
		"257 nodes":        `{"nodes":[` + strings.Repeat("{},", maxNodes) + `{}]}`,
		"cannot unmarshal": `{"level":7}`,
		"another cluster":  `{"cluster":"y"}`,
	} {
		c := scripted(t, func(*ricci.Request) ricci.Module { return returns(ricci.String(Result, text)) })
		if _, err := c.Status(t.Context()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

// A viewer who reloads a slow page must not use up the node's connections.
func TestClient_AbandonedQuestions(t *testing.T) {
	t.Parallel()
	giveUp := make(chan context.CancelFunc, 1)
	c := scripted(t, func(r *ricci.Request) ricci.Module {
		if r.Batch.Modules[0].Name == Module {
			(<-giveUp)()
			<-t.Context().Done()
		}
		return ricci.Module{}
	})
	for range maxCalls {
		ctx, cancel := context.WithCancel(AsViewer(t.Context()))
		giveUp <- cancel
		if _, err := c.Doctor(ctx); !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
	}
	if err := c.Run(t.Context(), StartDaemon("rgmanager")); err != nil {
		t.Errorf("the operator: %v", err)
	}
	if _, err := c.Daemons(t.Context()); err != nil {
		t.Errorf("a page of the operator: %v", err)
	}
	ctx, cancel := context.WithTimeout(AsViewer(t.Context()), 100*time.Millisecond)
	defer cancel()
	if _, err := c.Doctor(ctx); !strings.Contains(fmt.Sprint(err), "earlier requests") {
		t.Errorf("one more question: %v", err)
	}
}

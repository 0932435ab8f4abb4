package util_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/rpc"
)

type stopRequest struct {
	Name string `json:"name"`
}

var stop = rpc.Operation[stopRequest, string]{Name: "service.stop", Permission: access.RunServices}

// served puts an endpoint behind a real connection.
func served(t *testing.T, e rpc.Endpoint) rpc.Endpoint {
	server := httptest.NewServer(rpc.Handler(e))
	t.Cleanup(server.Close)
	return rpc.Dialer(func(ctx context.Context) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", server.Listener.Addr().String())
	})
}

// relayed serves a handler through a second server, as the listener and the worker do.
func relayed(t *testing.T, handler func(context.Context, stopRequest) (string, error)) rpc.Endpoint {
	return served(t, served(t, rpc.Table{stop.Handle(handler)}))
}

func TestConfirm(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		plans       []string // of each run of the handler; the last one repeats
		word        string
		yes, agrees bool
		want        []string
	}{
		"the user agrees":   {plans: []string{"a"}, agrees: true, want: []string{"checking", "asked a", "done"}},
		"the user declines": {plans: []string{"a"}, want: []string{"checking", "asked a"}},
		"yes in advance":    {plans: []string{"a"}, yes: true, want: []string{"checking", "a", "done"}},
		"yes is no word":    {plans: []string{"a"}, word: "n2", yes: true, want: []string{"checking", "asked a"}},
		"the plan changes meanwhile": {plans: []string{"a", "b"}, agrees: true,
			want: []string{"checking", "asked a", "asked b", "done"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			runs := 0
			node := relayed(t, func(ctx context.Context, _ stopRequest) (string, error) {
				plan := c.plans[min(runs, len(c.plans)-1)]
				runs++
				rpc.Progress(ctx, "checking")
				return "done", rpc.Confirm(ctx, rpc.Question{Plan: []string{plan}, Text: "Go on?", Word: c.word})
			})
			var got []string
			out, err := stop.Run(t.Context(), node, stopRequest{}, rpc.Dialog{
				Answers: rpc.Answers{Yes: c.yes}, Progress: func(line string) { got = append(got, line) },
				Ask: func(q rpc.Question) error {
					got = append(got, "asked "+q.Plan[0])
					if !c.agrees {
						return errors.New("no")
					}
					return nil
				},
			})
			if err == nil {
				got = append(got, out)
			}
			if diff := cmp.Diff(c.want, got); diff != "" {
				t.Errorf("%v (-want +got):\n%s", err, diff)
			}
		})
	}
}

func TestTable_Refusals(t *testing.T) {
	t.Parallel()
	handler := func(context.Context, stopRequest) (string, error) { return "", errors.New("it has run") }
	type operation = rpc.Operation[stopRequest, string]
	node := served(t, rpc.Table{
		stop.Handle(handler), operation{Name: "roll", Permission: access.Root}.Handle(handler),
		operation{Name: "no permission"}.Handle(handler),
	})
	for _, c := range []struct {
		operation, console, input string
		want                      rpc.Code
	}{
		{stop.Name, "luci", `{"name": "web"}`, rpc.Failed},
		{stop.Name, "luci", `{"nmae": "web"}`, rpc.Invalid},
		{"roll", "", `{}`, rpc.Failed},
		{"roll", "luci", `{}`, rpc.Forbidden},
		{"no permission", "luci", `{}`, rpc.Forbidden},
		{"other", "", `{}`, rpc.Unsupported},
	} {
		r := rpc.Request{Operation: c.operation, Input: []byte(c.input), Origin: rpc.Origin{Console: c.console}}
		reply, err := node.Call(t.Context(), r, func(string) {})
		if err != nil || reply.Error == nil || reply.Error.Code != c.want {
			t.Errorf("%+v: got %#v, %v", c, reply.Error, err)
		}
	}
}

func TestCall_KeepsSentinelAndOutput(t *testing.T) {
	t.Parallel()
	errBusy := rpc.Errorf("busy", "try again later")
	out, err := stop.Call(t.Context(), relayed(t, func(_ context.Context, in stopRequest) (string, error) {
		return "a part", fmt.Errorf("stop %s: %w", in.Name, errBusy)
	}), stopRequest{"web"})
	if out != "a part" || !errors.Is(err, errBusy) || err.Error() != "stop web: try again later" {
		t.Errorf("got %q, %v", out, err)
	}
}

// A client may repeat a change elsewhere only if it is certain that no handler has begun.
func TestCall_OnlyAnUnsentRequestIsUnreachable(t *testing.T) {
	t.Parallel()
	down := rpc.Dialer(func(context.Context) (net.Conn, error) { return nil, errors.New("refused") })
	if _, err := stop.Call(t.Context(), served(t, down), stopRequest{}); !errors.Is(err, rpc.ErrUnreachable) {
		t.Errorf("the worker is down: got %v", err)
	}
	var dying *httptest.Server
	dying = httptest.NewServer(rpc.Handler(rpc.Table{
		stop.Handle(func(ctx context.Context, _ stopRequest) (string, error) {
			go dying.CloseClientConnections()
			<-ctx.Done()
			return "", nil
		}),
	}))
	defer dying.Close()
	for name, node := range map[string]rpc.Endpoint{
		"the worker dies": served(t, rpc.Dialer(func(context.Context) (net.Conn, error) {
			return net.Dial("tcp", dying.Listener.Addr().String())
		})),
		"the handler cannot reach another node": relayed(t, func(ctx context.Context, in stopRequest) (string, error) {
			return stop.Call(ctx, down, in)
		}),
	} {
		if _, err := stop.Call(t.Context(), node, stopRequest{}); err == nil || errors.Is(err, rpc.ErrUnreachable) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestCall_HandlerNoticesThatTheClientHasGone(t *testing.T) {
	t.Parallel()
	ended := make(chan error)
	node := relayed(t, func(ctx context.Context, _ stopRequest) (string, error) {
		rpc.Progress(ctx, "waiting")
		<-ctx.Done()
		ended <- ctx.Err()
		return "", nil
	})
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	_, err := stop.Run(ctx, node, stopRequest{}, rpc.Dialog{Progress: func(string) { interrupt() }})
	if cause := <-ended; !errors.Is(err, context.Canceled) || !errors.Is(cause, context.Canceled) {
		t.Errorf("the client got %v, and the handler %v", err, cause)
	}
}

// FuzzReadReply checks that only a line with a reply ends a call without an error.
func FuzzReadReply(f *testing.F) {
	for _, seed := range []string{"", `{"progress":"a"}`, `{"reply":{}}`, `{"reply":null}`, `{"lost":"x"}`, "{"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, line string) {
		_, err := rpc.ReadReply(func(string) {}, func(each func([]byte) error) error { return each([]byte(line)) })
		if err == nil && strings.Count(line, "{") < 2 {
			t.Errorf("%q counts as a reply", line)
		}
	})
}

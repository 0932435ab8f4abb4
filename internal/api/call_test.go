package api_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/unixhttp"
)

// recorded has the calls in the order of testdata/calls-0.4.1.txt.
var recorded = []func(api.Client) api.Row{
	relay(api.AckFenced), relay(api.AssumeIdle), relay(api.GetAttributes), relay(api.AwaitPermit),
	relay(api.BeginLogin), relay(api.GetChangeover), relay(api.CheckFenceByDisk), relay(api.ConfirmInactive),
	relay(api.SetDampening), relay(api.GetDampenings), relay(api.GetDecisions), relay(api.GetDiskStatus),
	relay(api.GetDrills), relay(api.GetDump(api.Fenced)), relay(api.EndLogin), relay(api.GetEvents(api.Fenced)),
	relay(api.FenceByDisk), relay(api.GetFenceDomain), relay(api.GetFenceHistory), relay(api.GetFenceNodes),
	relay(api.ForecastChange), relay(api.GetForecasts), relay(api.RecordDrill),
	relay(api.CountGoroutines(api.Fenced)), relay(api.JoinFenceDomain), relay(api.KillService),
	relay(api.LeaveFenceDomain), relay(api.LockServices), relay(api.WriteLog(api.Fenced)),
	relay(api.GetMetrics(api.Fenced)), relay(api.GetSelf), relay(api.GetNodeReports), relay(api.RecordRequest),
	relay(api.GetObservations), relay(api.GetOutput), relay(api.Ping(api.Fenced)), relay(api.GetPlan),
	relay(api.GetPower), relay(api.Preflight), relay(api.PromoteNode), relay(api.GetProofs), relay(api.RecordDrill),
	relay(api.Refresh(api.Fenced)), relay(api.RefreshSecrets), relay(api.Reload(api.Fenced)),
	relay(api.GetReplacedDaemons), relay(api.ReportFenced), relay(api.RequestService), relay(api.RestrictFencing),
	relay(api.GetRivals), relay(api.RunProgram), relay(api.ChangeAttribute), relay(api.SetFencingMaintenance),
	relay(api.SetServicesMaintenance), relay(api.ShutDown), relay(api.SetStandby), relay(api.GetStatus),
	relay(api.SubmitProof), relay(api.ToggleDiskDebug), relay(api.TryHealthChecks), relay(api.Vote),
	relayStream(api.WatchFenceHistory), relayStream(api.WatchFenceNodes), relayStream(api.WatchStatus),
	relay(api.GetWeight), relay(api.GetWhy),
}

// TestCalls_Wire passes each request of release 0.4.1 through today's handler and client, and the answer back. Both
// must arrive unchanged. The file was made with that release's client and types, with every field set.
func TestCalls_Wire(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("testdata/calls-0.4.1.txt")
	exchanges := strings.Split(strings.TrimSpace(string(text)), "\n\n")
	if err != nil || len(exchanges) != len(recorded) {
		t.Fatalf("%d exchanges for %d calls: %v", len(exchanges), len(recorded), err)
	}
	for i, exchange := range exchanges {
		request, response, _ := strings.Cut(exchange, "\n< ")
		head, body, _ := strings.Cut(request, "\n")
		_, answer, _ := strings.Cut(response, "\n")
		words := strings.Fields(head) // the daemon, the method and the URL
		arrived := "no request"
		row := recorded[i](oldDaemons(&arrived, answer+"\n"))
		w := httptest.NewRecorder()
		row.Serve(w, httptest.NewRequest(words[1], words[2], strings.NewReader(body)))
		got := arrived + "\n< " + w.Header().Get("Content-Type") + "\n" + w.Body.String()
		if diff := cmp.Diff(exchange+"\n", got); diff != "" || w.Code != http.StatusOK {
			t.Errorf("%s: status %d (-want +got)\n%s", head, w.Code, diff)
		}
	}
}

// relay returns what binds a call of any shape to a handler that makes the same call with a client.
func relay(call any) func(api.Client) api.Row {
	send, handle := reflect.ValueOf(call).MethodByName("Call"), reflect.ValueOf(call).MethodByName("Handle")
	return func(client api.Client) api.Row {
		handler := reflect.MakeFunc(handle.Type().In(0), func(args []reflect.Value) []reflect.Value {
			return send.Call(append([]reflect.Value{args[0], reflect.ValueOf(client)}, args[1:]...))
		})
		return handle.Call([]reflect.Value{handler})[0].Interface().(api.Row)
	}
}

func relayStream[Out any](stream api.Stream[Out]) func(api.Client) api.Row {
	return func(client api.Client) api.Row {
		return stream.Handle(func(ctx context.Context, begin func() func(Out) error) {
			_ = stream.Watch(ctx, client, begin()) // After an error, the answer lacks its line.
		})
	}
}

// oldDaemons returns a client whose request is noted in arrived, and gets an answer.
func oldDaemons(arrived *string, answer string) api.Client {
	return api.Client{Dial: func(_ context.Context, d api.Daemon) (net.Conn, error) {
		near, far := net.Pipe()
		go func() {
			defer far.Close()
			r, err := http.ReadRequest(bufio.NewReader(far))
			if err != nil {
				return
			}
			body, _ := io.ReadAll(r.Body)
			*arrived = strings.TrimSpace(fmt.Sprintf("%s %s %s\n%s", d, r.Method, r.RequestURI, body))
			fmt.Fprintf(far, "HTTP/1.0 200 OK\r\n\r\n%s", answer)
		}()
		return near, nil
	}}
}

func TestCall_Statuses(t *testing.T) {
	t.Parallel()
	ack := func(err error) api.Row {
		return api.AckFenced.Handle(func(context.Context, api.Ack) error { return err })
	}
	run := api.RunProgram.Handle(func(context.Context, api.RunRequest) (out api.RunResult, _ error) { return })
	weight := api.GetWeight.Handle(func(context.Context, api.WeightQuery) (out api.Weight, _ error) { return })
	join := api.JoinFenceDomain.Handle(func(context.Context) error { return nil })
	failure := errors.New("no")
	for name, tc := range map[string]struct {
		row       api.Row
		url, body string
		want      int
	}{
		"an error":                        {ack(failure), "/", "{}", http.StatusServiceUnavailable},
		"a refusal":                       {ack(unixhttp.Refuse(404, failure)), "/", "{}", http.StatusNotFound},
		"no input":                        {ack(nil), "/", "", http.StatusBadRequest},
		"an unknown field":                {ack(nil), "/", `{"new":1}`, http.StatusBadRequest},
		"an unknown field for the agents": {run, "/", `{"new":1}`, http.StatusOK},
		"a body that is not needed":       {join, "/", "{}", http.StatusOK},
		"half a query":                    {weight, "/?not=1", "", http.StatusBadRequest},
		"the second stream of a path":     {ack(failure).OrFollow(join), "/?follow=1", "{}", http.StatusOK},
	} {
		w := httptest.NewRecorder()
		tc.row.Serve(w, httptest.NewRequest(http.MethodPost, tc.url, strings.NewReader(tc.body)))
		if w.Code != tc.want {
			t.Errorf("%s: status %d, want %d: %s", name, w.Code, tc.want, w.Body)
		}
	}
}

// TestCall_Limit: an agent that waits for its permit must not give up after the short limit of its client.
func TestCall_Limit(t *testing.T) {
	t.Parallel()
	var left time.Duration
	client := api.Client{Limit: time.Second, Dial: func(ctx context.Context, _ api.Daemon) (net.Conn, error) {
		deadline, _ := ctx.Deadline()
		left = time.Until(deadline)
		return nil, net.ErrClosed
	}}
	err := api.AwaitPermit.Call(t.Context(), client, api.PermitRequest{})
	if !errors.Is(err, net.ErrClosed) || left <= client.Limit {
		t.Errorf("the call had %v, and returned %v", left, err)
	}
}

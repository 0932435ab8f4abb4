//go:build linux

package luci

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"testing"

	"github.com/haobox/haobox/applets/haobox/nodeapi"
	"github.com/haobox/haobox/applets/luci/webapi"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/rpc"
)

// unknownTarget returns a request for a service or a node that does not exist, if the operation acts on one.
func unknownTarget(row rpc.Row) []refused {
	for _, key := range []string{"service", "node"} {
		input := `{"` + key + `":"nosuch"}`
		if !row.RootOnly() && row.Target([]byte(input)) == "nosuch" && !slices.Contains(takeAnyName, row.Name) {
			return []refused{{operation: row.Name, input: input}}
		}
	}
	return nil
}

// takeAnyName are the operations whose target need not exist.
var takeAnyName = []string{
	"service.add", "service.add-postgres", "node.invite", "node.join", "trust.wipe", "service.propose-check",
}

func TestDoors_HasEachOperation(t *testing.T) {
	t.Parallel()
	all := slices.Concat(whileStopped, whileBusy, forConsoles)
	for _, s := range situations {
		all = append(all, s.refusals...)
	}
	for _, row := range nodeapi.Operations() {
		if row.ReadOnly || row.RootOnly() {
			continue
		}
		if (access.Grants{Role: "viewer"}).Allow(row.Permission, "c") {
			t.Errorf("a viewer may call %s, which changes something", row.Name)
		}
		listed := slices.ContainsFunc(all, func(x refused) bool { return x.operation == row.Name })
		if !listed && unknownTarget(row) == nil && withoutRefusal[row.Name] == "" {
			t.Errorf("%s has no refusal; add one to situations", row.Name)
		}
	}
}

// Call makes the plain JSON API an rpc.Endpoint.
func (p *program) Call(_ context.Context, r rpc.Request, _ func(string)) (rpc.Reply, error) {
	if p.call("POST c/"+r.Operation, string(r.Input)) == http.StatusOK {
		return rpc.Reply{}, nil
	}
	var e webapi.Error
	err := json.Unmarshal([]byte(p.text), &e)
	return rpc.Reply{Error: &rpc.Error{Code: e.Kind, Text: e.Text, Question: e.Question}}, err
}

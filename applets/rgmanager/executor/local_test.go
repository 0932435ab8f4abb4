package executor

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/executor/local"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
)

// Tests also change a local.Service only by its transitions. These methods are shortcuts for that.

func (l *localService) setPossiblyRunning(running bool) {
	if tree := l.Tree(); running {
		l.BeginStart()
	} else {
		l.Abandon()
		l.Configure(tree)
	}
}

func (l *localService) setTree(tree *resource.Node) {
	was := l.Service
	l.Abandon()
	l.restoreFrom(was, tree)
}

// uninitialize makes the service one that this process has yet to stop or check.
func (l *localService) uninitialize() {
	was := l.Service
	l.Service = local.New(was.Name())
	l.restoreFrom(was, was.Tree())
	l.FoundRole(was.Promoted())
}

func (l *localService) restoreFrom(was local.Service, tree *resource.Node) {
	l.Configure(tree)
	if was.PossiblyRunning() {
		l.Restore(api.SavedService{Started: was.Started(), Epoch: was.Epoch()})
	}
}

func (l *localService) setCheckDue(at time.Time) {
	l.EndJob()
	l.ScheduleCheck(at)
}

// An administrator's word ends only a failed stop, and only on the node that it is about.
func TestLocalService_ConfirmedStop(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		word         state.ConfirmedStop
		failed, ends bool
	}{
		{state.ConfirmedStop{Service: "service:web", Node: 1}, true, true},
		{state.ConfirmedStop{Service: "service:web", Node: 1}, false, false},
		{state.ConfirmedStop{Service: "service:web", Node: 2}, true, false},
		{state.ConfirmedStop{Service: "service:other", Node: 1}, true, false},
	} {
		_, p, l, _ := owner(t, web)
		l.following = "n2"
		if tc.failed {
			l.EndStop(false, false)
		}
		p.worker.takeConfirmedStop(tc.word)
		p.services.insertSave()
		ended := []bool{len(p.services.saved) == 0, l.Tree().State == resource.Stopped, l.following == ""}
		if slices.Contains(ended, !tc.ends) {
			t.Errorf("%+v: the note, the resources and the replication have ended: %v", tc, ended)
		}
	}
}

// The compiler guards the fields of local.Service. This test guards the other fields of localService: apart from the
// type's own methods, only one part assigns each. It goes by names, and does not follow pointers.
func TestLocalService_OneWriter(t *testing.T) {
	t.Parallel()
	writers := map[string][]string{}
	names, _ := filepath.Glob("*.go")
	for _, name := range slices.DeleteFunc(names, func(s string) bool { return strings.HasSuffix(s, "_test.go") }) {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		part, receiver := "", ""
		for n := range ast.Preorder(file) {
			var written []ast.Expr
			switch n := n.(type) {
			case *ast.FuncDecl:
				part, receiver = n.Name.Name, ""
				if n.Recv != nil && n.Recv.List[0].Names != nil {
					part, receiver = types.ExprString(n.Recv.List[0].Type), n.Recv.List[0].Names[0].Name
				}
			case *ast.AssignStmt:
				written = n.Lhs
			case *ast.IncDecStmt:
				written = []ast.Expr{n.X}
			case *ast.SelectorExpr:
				if n.Sel.Name == "setOnce" {
					written = []ast.Expr{n.X}
				}
			}
			for _, x := range written {
				path := strings.Split(types.ExprString(x), ".")
				for i, field := range path[1:] {
					own := i == 0 && path[0] == receiver
					if !own && !slices.Contains(writers[field], part) {
						writers[field] = append(writers[field], part)
					}
				}
			}
		}
	}
	if !slices.Contains(writers["job"], "*jobRunner") {
		t.Fatalf("job is written by %v; this test would see nothing", writers["job"])
	}
	typ := reflect.TypeFor[localService]()
	for _, field := range reflect.VisibleFields(typ) {
		if all := writers[field.Name]; field.PkgPath == typ.PkgPath() && len(all) > 1 {
			t.Errorf("%s is written by %v; give it to one of them, or add a transition", field.Name, all)
		}
	}
}

package rgtools

import (
	"fmt"

	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/util/exit"
)

// delta shows what replacing one configuration by another would do.
func (t *rgTestCmd) delta(args []string) error {
	rules := t.rules()
	doc := t.parse(args, 0)
	if doc == nil {
		return exit.With(rgTestExitUsage)
	}
	old := resource.Load(rules, doc.Root)
	t.sayAll(old.Messages)
	rules2 := t.rules()
	doc = t.parse(args, 1)
	if doc == nil {
		return exit.With(rgTestExitUsage)
	}
	now := resource.LoadDelta(rules, rules2, doc.Root)
	t.sayAll(now.Messages)
	resource.Delta(old, now)
	t.b.WriteString("=== Old Resource List ===\n")
	showRgTest(t, resource.PrintResources, old.Resources)
	t.b.WriteString("=== New Resource List ===\n")
	showRgTest(t, resource.PrintResources, now.Resources)
	t.b.WriteString("=== Old Resource Tree ===\n")
	showRgTest(t, resource.PrintTree, old.Tree)
	t.b.WriteString("=== New Resource Tree ===\n")
	showRgTest(t, resource.PrintTree, now.Tree)
	sh := t.shell(true)
	t.b.WriteString("=== Operations (down-phase) ===\n")
	for _, n := range old.Tree {
		if n.Resource.NeedStop {
			t.b.WriteString("[kill] ")
			if n.KeepOnDelete() {
				fmt.Fprintf(t.b, "[no-op] %s was removed from the config, but I am not stopping it.\n", n.ID())
				continue
			}
		}
		resource.OperateNode(resource.CondStop, n, sh)
	}
	t.b.WriteString("=== Operations (up-phase) ===\n")
	for _, n := range now.Tree {
		switch {
		case !n.Resource.NeedStart || n.Resource.Reconfig:
			resource.OperateNode(resource.CondStart, n, sh)
		case n.KeepOnAdd():
			fmt.Fprintf(t.b, "[init] [noop] %s was added, but I am not initializing it\n", n.ID())
		default:
			t.b.WriteString("[init] ")
			resource.OperateNode(resource.Stop, n, sh)
		}
	}
	return nil
}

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
	t.printMessages(old.Messages)
	rules2 := t.rules()
	doc = t.parse(args, 1)
	if doc == nil {
		return exit.With(rgTestExitUsage)
	}
	now := resource.LoadDelta(rules, rules2, doc.Root)
	t.printMessages(now.Messages)
	resource.Delta(old, now)
	t.out.WriteString("=== Old Resource List ===\n")
	printRedacted(t, resource.PrintResources, old.Resources)
	t.out.WriteString("=== New Resource List ===\n")
	printRedacted(t, resource.PrintResources, now.Resources)
	t.out.WriteString("=== Old Resource Tree ===\n")
	printRedacted(t, resource.PrintTree, old.Tree)
	t.out.WriteString("=== New Resource Tree ===\n")
	printRedacted(t, resource.PrintTree, now.Tree)
	const noop = true // The operations are only printed.
	sh := t.shell(noop)
	t.out.WriteString("=== Operations (down-phase) ===\n")
	for _, n := range old.Tree {
		if n.Resource.NeedStop {
			t.out.WriteString("[kill] ")
			if n.KeepOnDelete() {
				fmt.Fprintf(t.out, "[no-op] %s was removed from the config, but I am not stopping it.\n", n.ID())
				continue
			}
		}
		resource.OperateNode(resource.CondStop, n, sh)
	}
	t.out.WriteString("=== Operations (up-phase) ===\n")
	for _, n := range now.Tree {
		switch {
		case !n.Resource.NeedStart || n.Resource.Reconfig:
			resource.OperateNode(resource.CondStart, n, sh)
		case n.KeepOnAdd():
			fmt.Fprintf(t.out, "[init] [noop] %s was added, but I am not initializing it\n", n.ID())
		default:
			t.out.WriteString("[init] ")
			resource.OperateNode(resource.Stop, n, sh)
		}
	}
	return nil
}

package rgtools

import (
	"fmt"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/util/exit"
)

// delta is "rg_test delta OLD NEW". It prints what rgmanager would do if one configuration replaced the other, and
// runs no agent. The output keeps the format of Red Hat's rg_test.
func (t *rgTestCmd) delta(args []string) error {
	oldRules := t.rules()
	doc := t.parse(args, 0)
	if doc == nil { // parse has printed the error.
		return exit.With(rgTestExitUsage)
	}
	old := resource.Load(oldRules, doc.Root)
	t.printMessages(old.Messages)
	// Load has put the old file's defaults into oldRules, so the new file gets fresh rules. LoadDelta takes both, to
	// keep a quirk of rg_test: the new file's defaults go into the old rules.
	newRules := t.rules()
	doc = t.parse(args, 1)
	if doc == nil {
		return exit.With(rgTestExitUsage)
	}
	now := resource.LoadDelta(oldRules, newRules, doc.Root)
	t.printMessages(now.Messages)
	resource.Delta(old, now) // This sets NeedStop, NeedStart and Reconfig in both sets.
	t.out.WriteString("=== Old Resource List ===\n")
	printRedacted(t, resource.PrintResources, old.Resources)
	t.out.WriteString("=== New Resource List ===\n")
	printRedacted(t, resource.PrintResources, now.Resources)
	t.out.WriteString("=== Old Resource Tree ===\n")
	printRedacted(t, resource.PrintTree, old.Tree)
	t.out.WriteString("=== New Resource Tree ===\n")
	printRedacted(t, resource.PrintTree, now.Tree)
	const noop = true // The operations are only printed, so none can fail.
	sh := t.shell(noop)
	// CondStop and CondStart act only on the resources that Delta has marked.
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
		default: // rgmanager initializes a new or replaced service with a stop, in case it is running already.
			t.out.WriteString("[init] ")
			resource.OperateNode(resource.Stop, n, sh)
		}
	}
	return nil
}

// Package resource is the resource model of rgmanager: rules (the metadata of
// resource agents), resources, references, inheritance, the tree of services,
// the order in which a tree is started, stopped and checked, and what has to
// happen when a configuration replaces another.
//
//	rules := resource.Builtin()
//	set := resource.Load(rules, doc.Root)
//	for _, m := range set.Messages { log(m) }
//	rg := set.Find("service", "web")
//	result := set.Operate(resource.Start, rg, resource.Shell{Now: clock.Now, Run: run})
//
// rgmanager and rg_test use the same tree. The package only decides: agents are run by a function that is handed in,
// or by the caller that steps through an Operation. It behaves as rgmanager 3.2 does, including its quirks, because
// rg_test's output is compared byte for byte. Each quirk has a comment that says so.
package resource

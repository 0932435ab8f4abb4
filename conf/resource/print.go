package resource

import (
	"cmp"
	"fmt"
	"io"
	"strings"
)

// The functions below print what rg_test, the test tool of RHEL 6's rgmanager, prints, byte for byte. That includes
// its odd spacing and wording. They ignore write errors.

// PrintRules prints the rules in their order. A rule describes one type of resource.
func PrintRules(w io.Writer, rules Rules) {
	for _, r := range rules {
		r.print(w)
	}
}

func (r *Rule) print(w io.Writer) {
	fmt.Fprintf(w, "Resource Rules for \"%s\"\n", r.Type)
	if r.MaxInstances > 0 {
		fmt.Fprintf(w, "Max instances: %d\n", r.MaxInstances)
	}
	fmt.Fprintf(w, "Agent: %s\n", r.Agent)
	flags := cmp.Or(when(r.InitOnAdd, "init_on_add ")+when(r.DestroyOnDelete, "destroy_on_delete "), "(none)")
	fmt.Fprintf(w, "Flags: %s\n", flags)
	io.WriteString(w, "Attributes:\n")
	for i := range r.Params {
		p := &r.Params[i]
		paramFlags := flagList(p.Primary, "primary", p.Unique, "unique", p.Required, "required",
			p.Inherit != "", "inherit", p.Reconfig, "reconfig")
		fmt.Fprintf(w, "  %s%s", p.Name, paramFlags)
		switch {
		case p.Inherit != "":
			fmt.Fprintf(w, " default=\"%s\"", p.Inherit)
		case p.HasDefault:
			fmt.Fprintf(w, " default=\"%s\"", p.Default)
		}
		fmt.Fprintln(w)
	}
	if len(r.Params) == 0 {
		io.WriteString(w, "  - None -\n")
	}
	io.WriteString(w, "Actions:\n")
	for _, a := range r.Actions {
		fmt.Fprintf(w, "  %s\n", a.Name)
		if a.Timeout != 0 {
			fmt.Fprintf(w, "    Timeout (hint): %d seconds\n", a.Timeout)
		}
		if a.Depth != 0 {
			fmt.Fprintf(w, "    OCF Check Depth (status/monitor): %d seconds\n", a.Depth)
		}
		if a.Interval != 0 {
			fmt.Fprintf(w, "    Check Interval: %d seconds\n", a.Interval)
		}
	}
	io.WriteString(w, "Explicitly defined child resource types:\n")
	for _, c := range r.Children {
		c.print(w)
	}
	if len(r.Children) == 0 {
		io.WriteString(w, "  - None -\n")
	}
	fmt.Fprintln(w)
}

func (c Child) print(w io.Writer) {
	io.WriteString(w, "  "+c.Type)
	if c.Forbid {
		io.WriteString(w, " (forbidden)")
	} else if c.hasLevel() {
		io.WriteString(w, " [")
		if c.Start > 0 {
			fmt.Fprintf(w, " startlevel = %d", c.Start)
		}
		if c.Stop > 0 {
			fmt.Fprintf(w, " stoplevel = %d", c.Stop)
		}
		io.WriteString(w, " ] ")
	}
	fmt.Fprintln(w)
}

// when returns text if the condition holds, or else "".
func when(condition bool, text string) string {
	if condition {
		return text
	}
	return ""
}

// flagList formats the words whose conditions hold as " [ a b ]", or returns "" if none does. Its arguments must
// alternate between a bool and a string.
func flagList(pairs ...any) string {
	s := ""
	for i := 0; i < len(pairs); i += 2 {
		if pairs[i].(bool) {
			s += " " + pairs[i+1].(string)
		}
	}
	return when(s != "", " ["+s+" ]")
}

// PrintResources prints the list of resources.
func PrintResources(w io.Writer, list []*Resource) {
	for _, r := range list {
		flags := when(r.Inline, " [INLINE]") + when(r.NeedStart, " [NEEDSTART]") + when(r.NeedStop, " [NEEDSTOP]") +
			when(r.Reconfig, " [RECONFIG]")
		fmt.Fprintf(w, "Resource type: %s%s\n", r.Rule.Type, flags)
		if m := r.Rule.MaxInstances; m > 0 {
			fmt.Fprintf(w, "Instances: %d/%d\n", r.Refs, m)
		}
		fmt.Fprintf(w, "Agent: %s\n", r.Rule.Agent)
		io.WriteString(w, "Attributes:\n")
		for _, a := range r.Attrs {
			flags := flagList(a.Primary, "primary", a.Unique, "unique", a.Required, "required", a.Reconfig, "reconfig",
				a.Inherited, `inherit("`+a.Value+`")`)
			fmt.Fprintf(w, "  %s%s%s\n", a.Name, when(!a.Inherited, " = "+a.Value), flags)
		}
		fmt.Fprintln(w)
	}
}

// PrintTree prints the tree.
func PrintTree(w io.Writer, tree []*Node) {
	for _, n := range tree {
		n.print(w, 0)
	}
}

func (n *Node) print(w io.Writer, depth int) {
	indent := strings.Repeat("  ", depth)
	io.WriteString(w, indent+n.Resource.Rule.Type)
	io.WriteString(w, flagList(n.NeedStop, "NEEDSTOP", n.NeedStart, "NEEDSTART", n.Independent, "INDEPENDENT",
		n.Reconfig, "RECONFIG", n.EnforceTimeouts, "ENFORCE-TIMEOUTS", n.NonCritical, "NON-CRITICAL"))
	io.WriteString(w, " {\n")
	for _, v := range n.Values() {
		if v.Null {
			v.Value = "(null)"
		}
		fmt.Fprintf(w, "%s  %s = \"%s\";\n", indent, v.Name, v.Value)
	}
	for _, c := range n.Children {
		c.print(w, depth+1)
	}
	io.WriteString(w, indent+"}\n")
}

// PrintDomains prints the failover domains.
func PrintDomains(w io.Writer, domains []Domain) {
	for _, d := range domains {
		flags := cmp.Or(when(d.Ordered, "Ordered ")+when(d.Restricted, "Restricted ")+
			when(d.NoFailback, "No Failback"), "none")
		fmt.Fprintf(w, "Failover domain: %s\nFlags: %s\n", d.Name, flags)
		for _, n := range d.Nodes {
			fmt.Fprintf(w, "  Node %s (id %d, priority %d)\n", n.Name, n.ID, n.Priority)
		}
	}
}

// PrintEvents prints the event triggers by priority, which is between 1 and 100.
func PrintEvents(w io.Writer, events []Event) {
	for p := 1; p <= 100; p++ {
		first := true
		for i := range events {
			e := &events[i]
			if e.Priority != p {
				continue
			}
			if first {
				fmt.Fprintf(w, "Event Priority Level %d:\n", p)
				first = false
			}
			fmt.Fprintf(w, "  Name: %s\n    %s\n", e.Name, e.describe())
			if e.File != "" {
				fmt.Fprintf(w, "    File: %s\n", e.File)
			} else {
				io.WriteString(w, "    Inline script.\n")
			}
		}
	}
}

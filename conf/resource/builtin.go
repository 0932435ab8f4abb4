package resource

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"github.com/haobox/haobox/internal/util/xmldoc"
)

// Builtin returns the rules of the resource types that haobox knows by itself, without running an agent. A rule
// describes a type: its parameters, its actions and its children. Each call returns a new set.
func Builtin() Rules {
	rules := Rules{}
	rules.Complete()
	return rules
}

// Complete adds the built-in rule of each type for which rs has no rule yet.
func (rs *Rules) Complete() {
	for i := range builtinRules {
		if rs.Find(builtinRules[i].Type) == nil {
			rs.Add(builtinRules[i].clone())
		}
	}
}

// BuiltinRule returns the rule of one agent by the name of its program
// ("ip.sh"). It is not to be changed. The table is compiled in (rules.go), so
// that an agent does not read XML at each status check.
func BuiltinRule(program string) (*Rule, bool) {
	for i := range builtinRules {
		if builtinRules[i].Agent == program {
			return &builtinRules[i], true
		}
	}
	return nil, false
}

// These are the values of the argument ocf of the emit methods.
const (
	forRGManager = false
	forPacemaker = true
)

// Metadata returns the rule as the metadata of an rgmanager agent. ParseRule
// reads it back.
func (r *Rule) Metadata() []byte { return r.emit(forRGManager) }

// OCF returns the rule as the metadata of an OCF agent for Pacemaker: times
// have units, there are the actions that OCF requires instead of rgmanager's
// own, and what only rgmanager reads is left out.
func (r *Rule) OCF() []byte { return r.emit(forPacemaker) }

// ocfUnlimitedTimeout is the timeout in seconds for an action that has none, because Pacemaker always needs one. It
// is longer than the start of any agent here but SAPDatabase.
const ocfUnlimitedTimeout = 1200

// ocfMinTimeout is the shortest timeout that we advise Pacemaker to use, in seconds: its own
// default. Shorter ones are hints of rgmanager, and pcs would make hard limits of them.
const ocfMinTimeout = 20

// OCFTimeout returns the timeout that we advise Pacemaker to use for the action, in seconds.
func (a Action) OCFTimeout() int { return max(cmp.Or(a.Timeout, ocfUnlimitedTimeout), ocfMinTimeout) }

func (r *Rule) emit(ocf bool) []byte {
	var b bytes.Buffer
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	version := cmp.Or(r.Version, "1.0")
	line(`<?xml version="1.0"?>`)
	line(`<!DOCTYPE resource-agent SYSTEM "ra-api-1.dtd">`)
	line(`<resource-agent name="%s"%s>`, esc(r.Type), attrIf(ocf, "version", version))
	line("  <version>%s</version>", esc(version))
	line("  <longdesc lang=\"en\">%s</longdesc>", esc(r.Long))
	line("  <shortdesc lang=\"en\">%s</shortdesc>", esc(r.Short))
	line("  <parameters>")
	for i := range r.Params {
		r.Params[i].emit(line, ocf)
	}
	line("  </parameters>")
	line("  <actions>")
	actions := r.Actions
	if ocf {
		actions = withDistinctIntervals(actions)
	}
	for _, a := range actions {
		a.emit(line, ocf)
	}
	line("  </actions>")
	if !ocf {
		r.emitSpecial(line)
	}
	line("</resource-agent>")
	return b.Bytes()
}

// withDistinctIntervals returns a table in which no two entries have the same name and interval, by which Pacemaker
// tells operations apart. It adds seconds to the earlier entry. So the deepest check, which comes last, keeps its
// interval, because it does the work of the others.
func withDistinctIntervals(table []Action) []Action {
	actions := slices.Clone(table)
	for i := range slices.Backward(actions) {
		a := &actions[i]
		collides := func(b Action) bool { return b.Name == a.Name && b.Interval == a.Interval }
		for a.Interval != 0 && slices.ContainsFunc(actions[i+1:], collides) {
			a.Interval++
		}
	}
	return actions
}

func esc(s string) string { return xmldoc.Escape(s) }

// attrIf returns an XML attribute with a blank in front, or "" if it is not wanted.
func attrIf(wanted bool, name string, value any) string {
	if !wanted {
		return ""
	}
	return " " + name + `="` + esc(fmt.Sprint(value)) + `"`
}

func (p *Param) emit(line func(string, ...any), ocf bool) {
	attrs := attrIf(p.Primary, "primary", 1) + attrIf(p.Unique, "unique", 1) + attrIf(p.Required, "required", 1) +
		attrIf(p.Reconfig, "reconfig", 1) + attrIf(p.Inherit != "", "inherit", p.Inherit)
	if ocf {
		// Pacemaker has no primary parameter: the name of a resource is its own.
		attrs = fmt.Sprintf(` unique="%d" required="%d"`, btoi(p.Unique), btoi(p.Required))
	}
	line(`    <parameter name="%s"%s>`, esc(p.Name), attrs)
	line("      <longdesc lang=\"en\">%s</longdesc>", esc(p.Long))
	line("      <shortdesc lang=\"en\">%s</shortdesc>", esc(p.Short))
	line(`      <content type="%s"%s/>`, esc(cmp.Or(p.ContentType, "string")),
		attrIf(p.HasDefault, "default", p.Default))
	line("    </parameter>")
}

func btoi(b bool) int {
	if b {
		return 1
	}
	return 0
}

func (a Action) emit(line func(string, ...any), ocf bool) {
	if ocf && a.Name == "migrate" {
		// Pacemaker has two words for it, and migrates only if it finds both.
		for _, name := range []string{"migrate_to", "migrate_from"} {
			a.Name = name
			a.emit(line, ocf)
		}
		return
	}
	unit := ""
	if ocf {
		unit = "s"
		if slices.Contains([]string{"status", "reconfig", "recover", "verify-all"}, a.Name) {
			return // rgmanager's words; monitor stands for status
		}
		a.Timeout = a.OCFTimeout()
	}
	line(`    <action name="%s"%s timeout="%d%s"%s/>`, esc(a.Name), attrIf(a.Depth != 0, "depth", a.Depth),
		a.Timeout, unit, attrIf(a.Interval != 0, "interval", strconv.Itoa(a.Interval)+unit))
}

// emitSpecial writes the part of the metadata that only rgmanager reads.
func (r *Rule) emitSpecial(line func(string, ...any)) {
	line(`  <special tag="rgmanager">`)
	attrs := attrIf(r.MaxInstances > 0, "maxinstances", r.MaxInstances) + attrIf(!r.InitOnAdd, "init_on_add", 0) +
		attrIf(!r.DestroyOnDelete, "destroy_on_delete", 0) + attrIf(r.OpenParams, "any", 1)
	if attrs != "" {
		line("    <attributes%s/>", attrs)
	}
	for _, c := range r.Children {
		attrs := attrIf(c.Forbid, "forbid", 1) + attrIf(c.Start > 0, "start", c.Start) +
			attrIf(c.Stop > 0, "stop", c.Stop)
		line(`    <child type="%s"%s/>`, esc(c.Type), attrs)
	}
	line("  </special>")
}

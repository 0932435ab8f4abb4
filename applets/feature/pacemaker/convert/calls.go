package convert

import (
	"regexp"
	"slices"
	"strings"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/cib"
	"github.com/haobox/haobox/internal/util/lazyregexp"
)

// Many OCF agents call Pacemaker's commands. haobox has stand-ins for the common calls; see haobox-crm(8). This file
// finds the other calls, which would fail, and lists them as differences in the report of the import.

// outsideCall is the warning for the agents whose type begins with typePrefix.
type outsideCall struct{ typePrefix, warning string }

// outsideCalls lists the products that call Pacemaker from outside their agents, and so do not get our stand-ins in
// their PATH. The first match counts, so an entry without a warning is an exception to a later one.
var outsideCalls = []outsideCall{
	{"drbd", `DRBD's handlers crm-fence-peer and crm-unfence-peer need Pacemaker: if "drbdadm dump" shows them, ` +
		"replace them; see /usr/share/doc/haobox/guides/recipes.md"},
	{"controld", "DLM asks fenced about a failed node, not Pacemaker: leave dlm.service and haobox-dlm disabled"},
	{"SAPHanaTopology", ""},
	{"SAPHanaFilesystem", ""},
	{"SAPHana", "HANA's hooks call /usr/sbin/crm_attribute themselves: make that a link to haobox, " +
		"or the agent does not learn that replication has broken; see /usr/share/doc/haobox/guides/pacemaker.md"},
	{"db2hadr", "Db2 and db2cm change the CIB themselves, which needs Pacemaker"},
	{"db2inst", "Db2 and db2cm change the CIB themselves, which needs Pacemaker"},
	{"rdqm", "MQ's commands for RDQM change the CIB themselves, which needs Pacemaker"},
}

// These patterns find the calls without a stand-in in a line of a shell script.
var (
	// otherCommand matches the commands that have no stand-in at all.
	otherCommand = lazyregexp.New(
		`\b(crm_(?:standby|failcount|ticket|simulate|shadow|verify|diff|rule)|crmadmin|stonith_admin)\b`)
	// Each otherOption matches a command whose stand-in lacks an option. Group 1 is the command, and group 2 the
	// option. The command may be in capitals, as in the variable $CRM_RESOURCE.
	otherOption = []func() *regexp.Regexp{
		lazyregexp.New(`(?i:\b(crm_resource))\b[^|;]*?\s(-[BCFLMPRUdlpqsw]|--(?:ban|move|clear|un-move|cleanup|` +
			`refresh|restart|fail|wait|force-\w+|list[\w-]*|query-xml[\w-]*|(?:set|delete)-parameter))\b`),
		lazyregexp.New(`(?i:\b(cibadmin))\b[^|;]*?\s(-[ACDEMPRU]|` +
			`--(?:create|modify|replace|delete|patch|xpath))\b`),
		lazyregexp.New(
			`(?i:\b(crm_attribute))\b[^|;]*?\s(-z|--utilization|(?:-n|--name)[ =]"?standby)(?:["\s]|$)`),
	}
)

// unservedCalls returns the calls in the text of an agent that would fail. It misses those that are put together
// from variables.
func unservedCalls(script string) (all []string) {
	for line := range strings.Lines(script) {
		// Each command has "_" or "admin" in its name, so most lines need no regular expression.
		mayCall := strings.Contains(line, "_") || strings.Contains(strings.ToLower(line), "admin")
		if strings.HasPrefix(strings.TrimSpace(line), "#") || !mayCall {
			continue
		}
		if name := otherCommand().FindString(line); name != "" {
			all = addOnce(all, name)
		}
		for _, pattern := range otherOption {
			if match := pattern().FindStringSubmatch(line); match != nil {
				all = addOnce(all, strings.ToLower(match[1])+" "+match[2])
			}
		}
	}
	slices.Sort(all)
	return all
}

// calls adds a difference to the report if the agent of a primitive, or its product, needs something of Pacemaker that
// haobox lacks. The script of each agent is read only once.
func (m *importer) calls(r *cib.Resource) {
	i := slices.IndexFunc(outsideCalls, func(x outsideCall) bool { return strings.HasPrefix(r.Type, x.typePrefix) })
	if i >= 0 && outsideCalls[i].warning != "" {
		m.differs(r.Elem, "%s", outsideCalls[i].warning)
	}
	a, ok := resource.ParseOCFAgent(r.Provider + ":" + r.Type)
	if !ok || m.opt.Script == nil {
		return
	}
	if _, read := m.unserved[a]; !read {
		m.unserved[a] = unservedCalls(string(m.opt.Script(a)))
	}
	if all := m.unserved[a]; all != nil {
		m.differs(r.Elem, "its agent can call %s, which then fails: see haobox-crm(8)", strings.Join(all, ", "))
	}
}

// Many third-party fence agents take a boolean option as true whenever it is given, even as 0. This file says which
// options are left out for that reason.

package config

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// FenceSwitches are the boolean options of a fence agent that are false by default. An option may have an old and a
// new name. Each name maps to the old one, so that all of them can be recognised as one option.
type FenceSwitches map[string]string

// ParseFenceSwitches finds the switches in the metadata of an agent. If the metadata is empty or has no parameters,
// it returns the standard options that would do harm if the agent took them as true.
func ParseFenceSwitches(agent, metadata string) FenceSwitches {
	// The metadata is XML, but the agent's warnings may be mixed in, so no XML parser can read it. Each of params is
	// the text after one "<parameter".
	params := regexp.MustCompile(`<parameter\b`).Split(metadata, -1)[1:]
	// The standard options do not apply to an agent that has the name of one of ours. That is either our own wrapper,
	// or is known to have other defaults.
	if len(params) == 0 && !FenceAgentNamed(agent).Builtin {
		return FenceSwitches{"missing_as_off": "missing_as_off", "ssl_insecure": "ssl_insecure"}
	}
	attribute := regexp.MustCompile(`\s(\w+)\s*=\s*("[^"]*"|'[^']*')`)
	// attributes returns those of the tag that text begins in.
	attributes := func(text string) map[string]string {
		tag, _, _ := strings.Cut(text, ">")
		all := map[string]string{}
		for _, m := range attribute.FindAllStringSubmatch(tag, -1) {
			name, quoted := m[1], m[2]
			all[name] = quoted[1 : len(quoted)-1]
		}
		return all
	}
	// switches maps each name of an option to its oldest name. others collects the options that turn out not to be
	// switches, and those are deleted at the end.
	switches, others := FenceSwitches{}, map[string]bool{}
	for _, text := range params {
		_, rest, _ := strings.Cut(text, "<content")
		param, content := attributes(text), attributes(rest)
		option := switchName(cmp.Or(param["obsoletes"], param["name"]))
		switches[switchName(param["name"])], switches[option] = option, option
		if content["type"] != "boolean" || !isFalse(content["default"]) {
			others[option] = true
		}
	}
	maps.DeleteFunc(switches, func(_, option string) bool { return others[option] })
	return switches
}

// switchName returns one spelling for those that agents accept.
func switchName(name string) string { return strings.ReplaceAll(strings.ToLower(name), "-", "_") }

// isFalse reports whether a value means false if its option is a boolean. Blanks and quotes around it are ignored.
func isFalse(value string) bool {
	word := strings.ToLower(strings.Trim(value, " \t\"'"))
	return strings.Trim(word, "0") == "" || slices.Contains([]string{"no", "n", "off", "false", "f"}, word)
}

// WithoutFalseSwitches returns the options without the switches that are set to false. The earlier values of such a
// switch are left out too, because the last one wins. It calls lookUp only if some value looks false.
func (o FenceOptions) WithoutFalseSwitches(lookUp func() FenceSwitches) (passed FenceOptions) {
	// The action "off" looks false too, but is not a switch. It must not cause a call of lookUp.
	looksFalse := func(a Arg) bool { return isFalse(a.Value) && FenceOptionName("", a.Name) != "action" }
	if !slices.ContainsFunc(o, looksFalse) {
		return o
	}
	switches := lookUp()
	for _, a := range o {
		passed = append(passed, a)
		if option := switches[switchName(a.Name)]; option != "" && isFalse(a.Value) {
			passed = slices.DeleteFunc(passed, func(b Arg) bool { return switches[switchName(b.Name)] == option })
		}
	}
	return passed
}

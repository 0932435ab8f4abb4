// This file parses and formats two parameters of the resource in cluster.conf, which apply to all instances of a
// database. The parameter "settings" has entries for postgresql.conf, and "hba" has lines for pg_hba.conf.

package postgres

import (
	"fmt"
	"hash/crc32"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"unicode"
)

// These are the names under which a check reports on the settings.
const (
	// SharedDigest names the checksum of the parameters "settings" and "hba" as an instance has last applied them.
	SharedDigest = "the settings in cluster.conf"
	// SettingsNotInForce is the kind of problem of a server that lacks a setting or a rule, even after a restart.
	SettingsNotInForce = "settings-not-in-force"
)

// SharedSum returns the checksum that an instance reports as SharedDigest once it has applied these values.
func SharedSum(settings, hba string) uint32 {
	return crc32.ChecksumIEEE([]byte(settings + "\n" + hba))
}

// Setting is one of PostgreSQL's settings.
type Setting struct {
	// Name is in lower case.
	Name  string `json:"name"`
	Value string `json:"value"`
}

// String returns NAME=VALUE, with the value in single quotes unless it is one word.
func (s Setting) String() string {
	if s.Value == "" || strings.ContainsAny(s.Value, " '\t\n\f\r") {
		return s.Name + "='" + strings.ReplaceAll(s.Value, "'", "''") + "'"
	}
	return s.Name + "=" + s.Value
}

// settingWord matches the first setting of a text. Its groups are the name, a quoted value and a bare value. One of
// the last two is always empty.
var settingWord = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^([A-Za-z_]\w*(?:\.[A-Za-z_]\w*)?)=(?:'((?:[^']|'')*)'|([^\s']+))(?:\s+|$)`)
})

// ParseSettings reads the parameter "settings", which has results of Setting.String with blanks between them. After an
// error, it returns the settings that precede the fault.
func ParseSettings(text string) (all []Setting, err error) {
	for text = strings.TrimSpace(text); text != ""; {
		m := settingWord().FindStringSubmatch(text)
		if m == nil {
			name, _, _ := strings.Cut(strings.Fields(text)[0], "=")
			return all, fmt.Errorf("cannot parse the settings at %q; write NAME=VALUE or NAME='SOME WORDS'", name)
		}
		name, quoted, bare := m[1], m[2], m[3]
		s := Setting{Name: strings.ToLower(name), Value: strings.ReplaceAll(quoted, "''", "'") + bare}
		if slices.ContainsFunc(all, func(other Setting) bool { return other.Name == s.Name }) {
			return all, fmt.Errorf("%s is set twice; remove one", s.Name)
		}
		all, text = append(all, s), text[len(m[0]):]
	}
	return all, nil
}

// FormatSettings returns the text that ParseSettings reads.
func FormatSettings(all []Setting) string {
	words := make([]string, len(all))
	for i, s := range all {
		words[i] = s.String()
	}
	return strings.Join(words, " ")
}

// nodeSettings may differ between the nodes.
var nodeSettings = []string{"listen_addresses", "unix_socket_directories", "hba_file", "ident_file", "config_file"}

// clusterSettings are set by the resource agent. So are the settings of the replication, such as primary_conninfo and
// port, which the pattern ownSettings matches.
var clusterSettings = []string{
	"data_directory", "hot_standby", "wal_log_hints", "restart_after_crash", "synchronized_standby_slots",
}

// belongsToCluster reports whether the resource agent manages a setting, so that the administrator must not set it.
func belongsToCluster(name string) bool {
	if strings.Contains(name, ".") { // It is a setting of an extension.
		return false
	}
	return slices.Contains(clusterSettings, name) || ownSettings().MatchString(name)
}

// Check refuses a setting that the cluster cannot work with. Only a server knows whether it is valid.
func (s Setting) Check() error {
	const fewestSenders = 2            // a base backup takes two
	number, _ := strconv.Atoi(s.Value) // It matters only for the two limits. Text counts as 0, and is refused.
	on := isOn(s.Value)
	waitsForStandby := on || s.Value == "remote_apply"
	limitsStandbys := s.Name == "max_wal_senders" || s.Name == "max_replication_slots"
	switch {
	case strings.ContainsFunc(s.Value, unicode.IsControl):
		return fmt.Errorf("the value of %s has a control character; remove it", s.Name)
	case belongsToCluster(s.Name):
		return fmt.Errorf("%s is managed by the cluster; see postgres.sh(8)", s.Name)
	case slices.Contains(nodeSettings, s.Name), slices.Contains([]string{"include", "include_dir",
		"include_if_exists"}, s.Name):
		return fmt.Errorf("%s is specific to each node; set it in the node's postgresql.conf", s.Name)
	case s.Name == "synchronous_commit" && !waitsForStandby:
		return fmt.Errorf("with %v, no standby could take over; lower it only for a role or a session", s)
	case s.Name == "full_page_writes" && !on:
		return fmt.Errorf("with %v, pg_rewind could not bring an old primary back; leave it on", s)
	case limitsStandbys && number < fewestSenders:
		return fmt.Errorf("with %v, the primary could not replicate to its standbys; use at least %d",
			s, fewestSenders)
	}
	return nil
}

// RuleSeparator stands between two lines of pg_hba.conf in the parameter hba.
const RuleSeparator = "; "

// ParseRules reads the parameter hba, and returns its lines with single blanks between their fields. Only a server
// knows whether they are valid.
func ParseRules(text string) (lines []string, err error) {
	if strings.Count(text, `"`)%2 != 0 {
		return nil, fmt.Errorf("a line for pg_hba.conf lacks a closing %c", '"')
	}
	for _, part := range splitOutsideQuotes(text, func(r rune) bool { return r == ';' }) {
		fields := splitOutsideQuotes(part, unicode.IsSpace)
		line := strings.Join(fields, " ")
		switch {
		case line == "":
			continue
		case fields[0] != "local" && !strings.HasPrefix(line, "host"):
			return nil, fmt.Errorf("a line for pg_hba.conf must begin with host or local, not with %q", fields[0])
		case strings.HasSuffix(line, `\`) || strings.ContainsFunc(line, unicode.IsControl):
			return nil, fmt.Errorf("line %d for pg_hba.conf continues on another line; write it as one", len(lines)+1)
		}
		lines = append(lines, line)
	}
	return lines, nil
}

// splitOutsideQuotes is strings.FieldsFunc, but ignores the separators between double quotes.
func splitOutsideQuotes(text string, isSeparator func(rune) bool) []string {
	quoted := false
	return strings.FieldsFunc(text, func(r rune) bool {
		if r == '"' {
			quoted = !quoted
		}
		return !quoted && isSeparator(r)
	})
}

// isOn reports whether the value of a setting of PostgreSQL means "on".
func isOn(value string) bool {
	return slices.Contains([]string{"on", "true", "yes", "1"}, strings.ToLower(value))
}

// This file keeps the command lines of earlier releases working (docs/adr/0180).

package haobox

import (
	"slices"
	"strings"

	"github.com/urfave/cli/v2"
)

// OldSpellings returns the commands that have been renamed, each with its present name. Scripts use them, so a row is
// never removed.
func OldSpellings() [][2]string {
	return [][2]string{
		{"apply", "config apply"},
		{"arm", "cluster maintenance off"},
		{"attribute", "node attribute"},
		{"backup", "cluster backup"},
		{"corosync-conf", "config corosync"},
		{"destroy", "cluster destroy"},
		{"disarm", "cluster maintenance on"},
		{"explain", "config explain"},
		{"export", "config export"},
		{"idle", "node idle"},
		{"import", "config import"},
		{"install", "node install"},
		{"invite", "node invite"},
		{"key", "security key"},
		{"luci disable", "cluster luci disable"},
		{"luci enable", "cluster luci enable"},
		{"migrate", "config migrate"},
		{"operation", "cluster operation"},
		{"plan arm", "plan maintenance off"},
		{"promote", "service promote"},
		{"qdevice", "quorum device"},
		{"qdisk", "quorum disk"},
		{"report", "cluster report"},
		{"restore", "cluster restore"},
		{"secret", "security secret"},
		{"simulate", "config simulate"},
		{"standby", "node standby"},
		{"start", "cluster start"},
		{"stop", "cluster stop"},
		{"test-alert", "alert test"},
		{"trust", "security trust"},
		{"uninstall", "node uninstall"},
		{"zvm-setup", "fence zvm-setup"},
	}
}

// oldOptions maps each option that has been renamed to its old name.
var oldOptions = map[string]string{"dry-run": "check", "clone": "copies"}

// respell replaces an old spelling in the words after "haobox", so that no other code sees it. flags are the options
// that may come before the command.
func respell(flags []cli.Flag, words []string) []string {
	at := 0
	for at < len(words) && (words[at] == "help" || strings.HasPrefix(words[at], "-")) {
		if placeholderOf(flags, words[at]) != "" {
			at++
		}
		at++
	}
	for _, row := range OldSpellings() {
		old := strings.Fields(row[0])
		if end := at + len(old); end <= len(words) && slices.Equal(words[at:end], old) {
			return slices.Concat(words[:at], strings.Fields(row[1]), words[end:])
		}
	}
	return words
}

// This file simulates ksysmgr, the command line of KSYS (the controller of IBM VM Recovery Manager), for the commands
// that docs/guides/ksys.md lists. They come from IBM's paper "Achieving KSYS high availability through IBM
// PowerHA", which shows none of their output, so the texts are ours. What counts is the order: a command fails if
// something that it names has not been added yet.

package phasim

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/ksys"
)

// KsysConfig is the configuration that the KSYS daemons of all nodes share: the objects by class and by name.
type KsysConfig map[string]map[string]KsysObject

// KsysObject has the attributes of an HMC, a host, a virtual machine or the like.
type KsysObject map[string]string

// names returns the names of the objects of a class, sorted.
func (k KsysConfig) names(class string) []string { return slices.Sorted(maps.Keys(k[class])) }

// find returns an object, or the error with which ksysmgr reports that there is none.
func (k KsysConfig) find(class, name string) (KsysObject, error) {
	o, found := k[class][name]
	if !found {
		return nil, refusal(ksysNotFound, "No %s %s found", class, name)
	}
	return o, nil
}

// findAll returns the objects whose names are in a list with commas.
func (k KsysConfig) findAll(class, list string) (all []KsysObject, err error) {
	for name := range strings.SplitSeq(list, ",") {
		o, err := k.find(class, name)
		if err != nil {
			return nil, err
		}
		all = append(all, o)
	}
	return all, nil
}

// where returns the names of the objects of a class in which an attribute has a value.
func (k KsysConfig) where(class, key, value string) []string {
	return slices.DeleteFunc(k.names(class), func(name string) bool { return k[class][name][key] != value })
}

func (k KsysConfig) put(class, name string, o KsysObject) {
	if k[class] == nil {
		k[class] = map[string]KsysObject{}
	}
	k[class][name] = o
}

// The exit statuses of ksysmgr.
const (
	ksysFailed = iota + 1
	ksysNotFound
	ksysMissingInput
	ksysBadInput
)

// ksysError is a refusal of ksysmgr, with its exit status.
type ksysError struct {
	code int
	text string
}

func (e ksysError) Error() string { return e.text }

func refusal(code int, format string, args ...any) error {
	return ksysError{code, fmt.Sprintf(format, args...)}
}

// ksysCall is one call of "ksysmgr ACTION CLASS [NAME] [KEY=VALUE...]".
type ksysCall struct {
	w     *World
	node  *Node
	files Files

	action, class, name string
	attrs               KsysObject
}

// ksysCommand describes one action on one class.
type ksysCommand struct {
	// syntax is what follows the class. It is both the help and the rule for the command line. Brackets mark what
	// is optional.
	syntax string
	// run returns the output. It changes nothing if it returns an error.
	run func(*ksysCall) (string, error)
	// leaderOnly is set for changes, which only the running daemon of the group leader accepts.
	leaderOnly bool
	// took is the simulated time that a successful call takes.
	took time.Duration
}

// ksysClasses are the classes that "ksysmgr query CLASS" lists.
var ksysClasses = []string{"hmc", "host", "host_group", "site", "snapshot", "storage_agent", "system", "vios", "vm"}

// ksysAliases are the other spellings of actions and classes.
var ksysAliases = map[string]string{
	"q": "query", "discovery": "discover", "cl": "ksyscluster", "cluster": "ksyscluster", "hg": "host_group",
}

// ksysCommands has the commands by action and class. The removal of a cluster deletes the host groups from any node,
// after PowerHA has stopped, so that command does not need the leader.
var ksysCommands = func() map[string]ksysCommand {
	change := func(syntax string, run func(*ksysCall) (string, error)) ksysCommand {
		return ksysCommand{syntax: syntax, run: run, leaderOnly: true, took: 10 * time.Second}
	}
	const login = " login=USER password=PASSWORD"
	all := map[string]ksysCommand{
		"query ksyscluster":  {run: (*ksysCall).queryCluster},
		"add ksyscluster":    {syntax: "NAME type=HA|DR ksysnodes=NODE,...", run: (*ksysCall).addCluster},
		"delete ksyscluster": {syntax: "NAME", run: (*ksysCall).deleteCluster},
		"query viodisk":      {syntax: "vios=VIOS,...", run: (*ksysCall).queryDisks},
		"delete host_group":  {syntax: "NAME", run: (*ksysCall).deleteHostGroup, took: 10 * time.Second},

		"add snapshot": change("", (*ksysCall).addSnapshot),
		"add site":     change("NAME sitetype=home|active|backup", (*ksysCall).addSite),
		"add hmc":      change("NAME"+login+" hostname=HOST [site=SITE]", (*ksysCall).add),
		"add host":     change("NAME [site=SITE]", (*ksysCall).addHost),
		"add storage_agent": change("NAME site=SITE storagetype=TYPE serialnumber=SERIAL ip=ADDRESS"+login,
			(*ksysCall).add),
		"add host_group": change("NAME hosts=HOST,... [site=SITE] [ha_disk=UUID] [repo_disk=UUID]",
			(*ksysCall).addHostGroup),
		"pair host":           change("NAME pair=HOST", (*ksysCall).pairHosts),
		"modify vm":           change("NAME ha_monitor=enable|disable", (*ksysCall).modifyVM),
		"modify system":       change("ha_monitor=enable|disable", (*ksysCall).modifySystem),
		"discover host_group": change("NAME", (*ksysCall).discover),
		"discover site":       change("NAME", (*ksysCall).discover),
		"verify host_group":   change("NAME", (*ksysCall).verify),
		"verify site":         change("NAME", (*ksysCall).verify),
	}
	for _, name := range []string{"manage vios", "manage vm", "unmanage vios", "unmanage vm"} {
		all[name] = change("NAME,...", (*ksysCall).manage)
	}
	for _, class := range ksysClasses {
		all["query "+class] = ksysCommand{syntax: "[NAME]", run: (*ksysCall).query}
	}
	return all
}()

// ksysmgr runs that program. Of its options, only -h has an effect.
func (w *World) ksysmgr(c Call, n *Node, args []string) Answer {
	words := slices.DeleteFunc(slices.Clone(args), func(a string) bool { return strings.HasPrefix(a, "-") })
	if len(words) < 2 {
		return Answer{Stderr: "ERROR: Missing input\n", Code: ksysMissingInput}
	}
	k := &ksysCall{
		w: w, node: n, files: c.Files, attrs: KsysObject{},
		action: cmp.Or(ksysAliases[words[0]], words[0]), class: cmp.Or(ksysAliases[words[1]], words[1]),
	}
	command, known := ksysCommands[k.action+" "+k.class]
	if !known {
		return Answer{Stderr: "ERROR: Bad input\n", Code: ksysBadInput}
	}
	if slices.Contains(args, "-h") {
		return Answer{Stdout: strings.TrimSpace("ksysmgr "+k.action+" "+k.class+" "+command.syntax) + "\n"}
	}
	out, err := k.run(command, words[2:])
	if err != nil {
		refused := ksysError{code: ksysFailed}
		errors.As(err, &refused) // Any other error leaves the status at ksysFailed.
		return Answer{Stderr: "ERROR: " + err.Error() + "\n", Code: refused.code}
	}
	return Answer{Stdout: out, Took: command.took}
}

func (k *ksysCall) run(command ksysCommand, words []string) (string, error) {
	if err := k.parse(command.syntax, words); err != nil {
		return "", err
	}
	if command.leaderOnly {
		if err := k.checkLeader(); err != nil {
			return "", err
		}
	}
	if k.w.Ksys == nil {
		k.w.Ksys = KsysConfig{}
	}
	return command.run(k)
}

// parse takes the name and the attributes from the words after the class, and checks them against the syntax.
func (k *ksysCall) parse(syntax string, words []string) error {
	given := map[string]string{} // The name has the key "NAME".
	for _, word := range words {
		key, value, isAttribute := strings.Cut(word, "=")
		if !isAttribute {
			key, value = "NAME", word
		}
		if given[key] != "" {
			return refusal(ksysBadInput, "Bad input: %s is given twice", key)
		}
		given[key] = value
	}
	for word := range strings.FieldsSeq(syntax) {
		// A word of the syntax looks like NAME, KEY=VALUE or KEY=A|B. It may end in ",...", and be in brackets.
		key, choices, _ := strings.Cut(strings.TrimSuffix(strings.Trim(word, "[]"), ",..."), "=")
		value := given[key]
		delete(given, key)
		switch {
		case value == "" && word[0] != '[':
			return refusal(ksysMissingInput, "Missing input: %s", word)
		case strings.Contains(choices, "|") && !slices.Contains(strings.Split(choices, "|"), value):
			return refusal(ksysBadInput, "Bad input: expected %s", word)
		case key == "NAME":
			k.name = value
		case value != "" && key != "password": // No query may show a password.
			k.attrs[key] = value
		}
	}
	if len(given) > 0 {
		return refusal(ksysBadInput, "Bad input: %s is not expected", slices.Sorted(maps.Keys(given))[0])
	}
	return nil
}

// checkLeader returns an error unless this node can change the configuration.
func (k *ksysCall) checkLeader() error {
	if _, err := k.cluster(); err != nil {
		return err
	}
	if k.node.VMR().State != stateActive { // VMR is the KSYS daemon.
		return refusal(ksysFailed, "The %s daemon is not active", ksys.DaemonName)
	}
	if k.w.LeaderOf(k.node) != k.node.Name {
		return refusal(ksysFailed, "The change is accepted on the group leader only")
	}
	return nil
}

// cluster reads the KSYS cluster from this node's ksysmgr.xml.
func (k *ksysCall) cluster() (ksys.KsysCluster, error) {
	var c ksys.KsysCluster
	data, err := k.files.Read(k.node.Name, ksys.ConfigXML)
	if err == nil {
		c, err = ksys.ParseConfigXML(data)
	}
	if err != nil {
		return c, refusal(ksysNotFound, "No ksyscluster found")
	}
	return c, nil
}

// ksysmgrRow prints a value at column 22.
func ksysmgrRow(key, value string) string { return fmt.Sprintf("%-20s %s\n", key+":", value) }

func (k *ksysCall) queryCluster() (string, error) {
	x, err := k.cluster()
	if err != nil {
		return "", err
	}
	out := ksysmgrRow("Name", x.Name) + ksysmgrRow("State", x.State) + ksysmgrRow("Type", x.Type)
	for i, m := range k.w.Nodes {
		state := "Offline"
		if m.Up {
			state = "Online"
		}
		key := "Ksysnodes:"
		if i > 0 {
			key = ""
		}
		out += fmt.Sprintf("%-20s %s:%d:%s\n", key, m.Name, m.Number, state)
	}
	return out + ksysmgrRow("KsysState", k.w.FQDN(k.node)+":Online"), nil
}

// addCluster writes ksysmgr.xml on the nodes. Without PowerHA, KSYS also creates a peer domain of its own.
func (k *ksysCall) addCluster() (string, error) {
	if x, err := k.cluster(); err == nil {
		return "", refusal(ksysFailed, "The ksyscluster %s already exists", x.Name)
	}
	names := strings.Split(k.attrs["ksysnodes"], ",")
	for _, name := range names {
		if k.w.Node(name) == nil {
			return "", refusal(ksysNotFound, "No node %s found", name)
		}
	}
	data := ksys.NewConfigXML(ksys.KsysCluster{Name: k.name, State: "Online", Type: k.attrs["type"]})
	for _, name := range names {
		if err := k.files.Write(k.w.Node(name).Name, ksys.ConfigXML, data); err != nil {
			return "", err
		}
	}
	if k.w.Peer.Name == "" {
		k.w.Peer = Peer{Name: k.name, Online: true}
	}
	return k.done("added"), nil
}

// deleteCluster destroys the configuration, except for its snapshots. A peer domain of PowerHA stays.
func (k *ksysCall) deleteCluster() (string, error) {
	if x, err := k.cluster(); err != nil || x.Name != k.name {
		return "", refusal(ksysNotFound, "No ksyscluster %s found", k.name)
	}
	for _, n := range k.w.Nodes {
		if err := k.files.Remove(n.Name, ksys.ConfigXML); err != nil {
			return "", err
		}
	}
	k.w.Ksys = KsysConfig{"snapshot": k.w.Ksys["snapshot"]}
	if k.w.Cluster == nil { // There is no PowerHA cluster, so the peer domain was that of KSYS.
		k.w.Peer = Peer{}
	}
	return k.done("removed"), nil
}

// done returns the line that reports a change.
func (k *ksysCall) done(participle string) string {
	return fmt.Sprintf("%s %s was %s\n", k.classTitle(), k.name, participle)
}

// classTitle returns the class for the start of a sentence, such as "Host group".
func (k *ksysCall) classTitle() string { return title(strings.ReplaceAll(k.class, "_", " ")) }

// query prints one object, or all of a class.
func (k *ksysCall) query() (out string, err error) {
	names := k.w.Ksys.names(k.class)
	if k.name != "" {
		names = []string{k.name}
	}
	if len(names) == 0 {
		return "", refusal(ksysNotFound, "No %s found", strings.ReplaceAll(k.class, "_", " "))
	}
	for _, name := range names {
		o, err := k.w.Ksys.find(k.class, name)
		if err != nil {
			return "", err
		}
		out += ksysmgrRow("Name", name)
		for _, key := range slices.Sorted(maps.Keys(o)) {
			out += ksysmgrRow(key, o[key])
		}
		out += "\n"
	}
	return out, nil
}

// Package sensitive knows which parameters the metadata of agents declare as secrets.
//
// There is one list for the whole process, and it only grows: what is a secret for one agent is hidden for all of
// its kind. So whoever shows a value needs to know neither its agent nor the machine on which that is installed.
package sensitive

import (
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/platform"
)

// Kind is a kind of agent.
type Kind string

// These are the kinds of agents that others write.
const (
	OCF   Kind = "ocf"
	Fence Kind = "fence"
)

const (
	// maxAgent is the size of the largest file that is read, in bytes. Our choice: five times the largest script
	// of resource-agents.
	maxAgent = 1 << 20
	// maxKnown bounds the number of entries, and maxEntry their length, because Learn gets them from other machines.
	// Our choice.
	maxKnown, maxEntry = 4096, 80
)

// list is what this process knows.
var list struct {
	sync.Mutex
	// agents is the file system on which the agents are installed. If it is nil, none is read.
	agents platform.FS
	// read has the modification time of each file that was read, so that it is read again only after a change.
	read map[string]time.Time
	// known has entries of the form KIND:NAME.
	known map[string]bool
	// save is called when Learn has added something.
	save func(text []byte)
}

// UseAgentsOf lets ReadAgent read the files of a machine.
func UseAgentsOf(files platform.FS) {
	list.Lock()
	defer list.Unlock()
	list.agents, list.read = files, map[string]time.Time{}
}

// ReadAgent learns the secrets of an agent from the metadata in its file, if that is installed and readable. It
// searches the text instead of running the agent, because the callers include daemons that must not block, and
// unprivileged users.
func ReadAgent(kind Kind, file string) {
	list.Lock()
	defer list.Unlock()
	if list.agents == nil {
		return
	}
	info, err := list.agents.Stat(file)
	if err != nil {
		return
	}
	if !info.Mode().IsRegular() || info.Size() > maxAgent {
		return
	}
	if was, read := list.read[file]; read && was.Equal(info.ModTime()) {
		return
	}
	text, err := list.agents.ReadFile(file)
	if err != nil {
		return
	}
	list.read[file] = info.ModTime()
	for _, name := range Declared(string(text)) {
		add(string(kind) + ":" + name)
	}
}

// add puts an entry on the list, unless it is there already or exceeds a limit. The caller holds the lock.
func add(entry string) (isNew bool) {
	fits := len(list.known) < maxKnown && len(entry) <= maxEntry
	if list.known[entry] || !fits {
		return false
	}
	if list.known == nil {
		list.known = map[string]bool{}
	}
	list.known[entry] = true
	return true
}

// Has reports whether an agent of that kind has declared a secret of that name.
func Has(kind Kind, name string) bool {
	list.Lock()
	defer list.Unlock()
	return len(list.known) > 0 && list.known[string(kind)+":"+name]
}

// Known returns the list, for Learn on a machine that lacks the agents.
func Known() []string {
	list.Lock()
	defer list.Unlock()
	return slices.Sorted(maps.Keys(list.known))
}

// Learn adds a result of Known.
func Learn(entries []string) {
	list.Lock()
	defer list.Unlock()
	grown := false
	for _, entry := range entries {
		if add(strings.Clone(entry)) { // A substring would keep the caller's whole text in memory.
			grown = true
		}
	}
	if grown && list.save != nil {
		text, _ := json.Marshal(slices.Sorted(maps.Keys(list.known))) // Strings always marshal.
		list.save(text)
	}
}

// Keep loads the list from a file, and makes Learn save it there. Old versions of cluster.conf must be shown without
// secrets even when no node answers, or still has their agents. The file is only a cache, so errors of reading and
// writing it are ignored: Learn gets the entries again when a node reports them.
func Keep(files platform.FS, name string) {
	var entries []string
	text, _ := files.ReadFile(name)
	_ = json.Unmarshal(text, &entries)
	list.Lock()
	defer list.Unlock()
	for _, entry := range entries {
		add(entry)
	}
	list.save = func(text []byte) { _ = files.WriteFile(name, text, 0o600) }
}

// syntax finds the metadata in a script: XML in a here document or in quotes, or the calls of Python's ocf.py.
type syntax struct {
	// parameter matches the whole declaration of one parameter. The next three are applied to such a match.
	parameter *regexp.Regexp
	// name captures the name of the parameter.
	name *regexp.Regexp
	// marked matches an attribute that declares a secret, such as private="1" or type="password".
	marked *regexp.Regexp
	// summary captures the first sentence of the short or the long description.
	summary *regexp.Regexp
	// secret matches the words for a secret in such a sentence.
	secret *regexp.Regexp
	// place matches the words which show that the parameter is only about a secret, such as "file" or "whether".
	place *regexp.Regexp
}

var expressions = sync.OnceValue(func() syntax {
	const quote = `\\?["']` // Inside a quoted string of a script, it has a backslash.
	return syntax{
		parameter: regexp.MustCompile(`(?s)<parameter\s.*?(?:</parameter>|\z)|add_parameter\(.*?\)\s*\n`),
		name:      regexp.MustCompile(`(?:\bname\s*=|add_parameter\()\s*` + quote + `([\w.-]+)`),
		marked: regexp.MustCompile(`\b(?:private|secret|sensitive)\s*=\s*` + quote + `(?:1|true|yes)|` +
			`type\s*=\s*` + quote + `(?:password|secret)`),
		summary: regexp.MustCompile(`(?:<(?:short|long)desc[^>]*>|(?:short|long)desc\s*=\s*["']+)\s*([^<".;(]*)`),
		secret: regexp.MustCompile(`(?i)\b(?:pass ?(?:word|phrase|code)|secret|cookie|token|credentials?|pin|` +
			`(?:api|access|private|shared|licen[cs]e|auth\w*|encryption) key)\b`),
		place: regexp.MustCompile(`(?i)\b(?:file|path|directory|script|command|timeout|whether|if|user ?name)\b`),
	}
})

// Declared returns the parameters that the metadata in a text mark as private or as a password, or whose
// descriptions begin with a sentence that names a secret, and not its place.
func Declared(text string) (names []string) {
	x := expressions()
	for _, p := range x.parameter.FindAllString(text, -1) {
		name := x.name.FindStringSubmatch(p)
		described := slices.ContainsFunc(x.summary.FindAllStringSubmatch(p, -1), func(m []string) bool {
			return x.namesSecret(m[1])
		})
		isSecret := described || x.marked.MatchString(p)
		if name != nil && isSecret {
			names = append(names, name[1])
		}
	}
	return names
}

// namesSecret is true for "the password of the file server", and false for "the file with the password" and for
// "the password file". A word of x.place counts if it is anywhere before the word for the secret, or right after it.
func (x syntax) namesSecret(sentence string) bool {
	at := x.secret.FindStringIndex(sentence)
	if at == nil {
		return false
	}
	next, _, _ := strings.Cut(strings.TrimSpace(sentence[at[1]:]), " ")
	return !x.place.MatchString(sentence[:at[0]] + " " + next)
}

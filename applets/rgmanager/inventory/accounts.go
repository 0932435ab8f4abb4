package inventory

import (
	"context"
	"fmt"
	"io/fs"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/inventorydiff"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/shell"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/nss"
)

// This file looks up the users and groups of an application, and checks their IDs against those of the "reference",
// the node that has the shared data. With another ID, the application could not use its files after a failover. It
// then builds the commands with which an administrator can fix that. It runs none of them.
//
// A survey is one examination of an application on this node. Its items are what is compared between the nodes, and
// its lacks are the reasons why the application could not start here.

const (
	// keepAnswer is how long an answer of the name service counts. keepShortfall replaces it while the answer keeps a
	// service from starting. Both are our choice.
	keepAnswer    = 10 * time.Minute
	keepShortfall = 15 * time.Second
	// firstPersonalID is the default of UID_MIN, login.defs(5). The accounts of packages have lower IDs.
	firstPersonalID = 1000
)

// databases has the database for each kind of account.
var databases = map[string]nss.Database{inventorydiff.User: nss.Passwd, inventorydiff.Group: nss.Group}

// kindOf returns the prefix of a name such as "user:shop", and the rest.
func kindOf(name string) (kind, rest string) {
	end := strings.Index(name, ":") + 1
	return name[:end], name[end:]
}

// account is a user or a group. Its name and its ID are "" if it does not exist.
type account struct {
	// name has the prefix of its kind.
	name, id string
	// inDirectory says that it comes from a directory service such as LDAP, and not from the files of this node.
	inDirectory bool
}

// accounts has the users and groups in the files of this node.
type accounts struct {
	env platform.Env
	// stamp identifies the state of the files from which known was read.
	stamp string
	// known is indexed both by "user:NAME" and by "user:ID".
	known map[string]account
}

// begin starts a round of surveys. It reads the files again if they have changed. Of several entries with the same
// name or ID, the first counts.
func (a *accounts) begin() {
	stamp := stampOf(a.env.FS, "/etc/passwd", "/etc/group")
	if a.known != nil && stamp == a.stamp {
		return
	}
	a.stamp, a.known = stamp, map[string]account{}
	for kind, database := range databases {
		all, err := nss.Local(a.env.FS, database)
		if err != nil { // The next round reads them again.
			a.stamp = ""
		}
		for _, e := range all {
			x := account{name: kind + e.Name(), id: e.ID()}
			for _, key := range []string{x.name, kind + x.id} {
				if _, known := a.known[key]; !known && x.id != "" {
					a.known[key] = x
				}
			}
		}
	}
}

// lookUp finds an account by "user:NAME", "group:ID" and so on. It returns the zero value if there is none.
// keepMissing is how long that absence is cached. If the name service gives no answer, the whole survey fails.
func (s *survey) lookUp(ctx context.Context, key string, keepMissing time.Duration) account {
	x, known := s.accounts.known[key]
	if known || s.err != nil { // After a failure, do not wait again for a name service that may hang.
		return x
	}
	kind, name := kindOf(key)
	e, err := nss.Find(ctx, s.node.Env, databases[kind], name, nss.Keep{Answer: keepAnswer, Absence: keepMissing})
	if platform.Unknown(err) {
		s.fail(fmt.Errorf("cannot tell whether %s exists: %w", inventorydiff.Noun(key), err))
	}
	if e == nil {
		return account{}
	}
	return account{name: kind + e.Name(), id: e.ID(), inDirectory: true}
}

// owner has the IDs of a user and a group.
type owner struct{ uid, gid uint32 }

func ownerOf(info fs.FileInfo) owner {
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		return owner{st.Uid, st.Gid}
	}
	return owner{}
}

// systemd gives the IDs in this range to its dynamic users, systemd.exec(5). It ends with that of nobody.
const firstDynamicID, lastDynamicID = 61184, 65534

// nameOf returns the account with an ID. It is "" for root, for a dynamic user, and for an ID without a name.
func (s *survey) nameOf(ctx context.Context, kind string, id uint32) string {
	if dynamic := id >= firstDynamicID && id <= lastDynamicID; dynamic || id == 0 {
		return ""
	}
	return s.lookUp(ctx, fmt.Sprint(kind, id), keepAnswer).name
}

// namesOf returns nameOf the user, and of the group.
func (s *survey) namesOf(ctx context.Context, o owner) [2]string {
	return [2]string{s.nameOf(ctx, inventorydiff.User, o.uid), s.nameOf(ctx, inventorydiff.Group, o.gid)}
}

// addSystemOwners takes the owners of one of the application's own files for accounts that it runs with, unless they
// are people.
func (s *survey) addSystemOwners(ctx context.Context, o owner) {
	names := s.namesOf(ctx, o)
	for i, id := range []uint32{o.uid, o.gid} {
		if id < firstPersonalID && names[i] != "" {
			s.uses[names[i]] = true
		}
	}
}

// addAccounts adds an item with the ID of each account in names that exists here. It skips other names, such as units.
func (s *survey) addAccounts(ctx context.Context, names []string) {
	for _, name := range names {
		if kind, _ := kindOf(name); databases[kind] == "" {
			continue
		}
		if id := s.lookUp(ctx, name, keepAnswer).id; id != "" {
			s.items[name] = api.InventoryItem{Value: id}
		}
	}
}

// checkIDs notes the accounts with which the application could not use its data on this node.
func (s *survey) checkIDs(ctx context.Context) {
	for _, want := range s.Reference.Owners {
		have := s.lookUp(ctx, want.Name, keepShortfall)
		if have.id == want.Value {
			continue
		}
		fact := "is missing"
		if have.id != "" {
			fact = "has ID " + have.id
		}
		// An application has at least one unit. The accounts belong to all of them, so the first gets the blame.
		s.lack(s.Units[0].Resource, want.Name, fmt.Sprintf(
			"%s there, but the shared data need ID %s, which %s uses; %s",
			fact, want.Value, s.Reference.Node, s.adviseID(ctx, want.Name, want.Value)))
	}
}

// adviseAccount says how to create an account that is missing.
func (s *survey) adviseAccount(ctx context.Context, name string) string {
	for _, want := range s.Reference.Owners {
		if want.Name == name {
			return s.adviseID(ctx, name, want.Value)
		}
	}
	return fmt.Sprintf(`run "%s" on %s`, s.createCommand(ctx, name, ""), s.node.Name)
}

// adviseID says how to give an account an ID on this node. Packages take the next free ID, so another account often
// has it, and must give it up first.
func (s *survey) adviseID(ctx context.Context, name, id string) string {
	kind, _ := kindOf(name)
	have, holder := s.lookUp(ctx, name, keepShortfall), s.lookUp(ctx, kind+id, keepAnswer)
	for _, x := range []account{have, holder} {
		if x.inDirectory {
			return fmt.Sprintf("change the ID of %s in the directory service that %s uses",
				inventorydiff.Noun(x.name), s.node.Name)
		}
	}
	var preface string
	var commands []string
	if s.running != nil {
		commands = append(commands, "systemctl stop "+shell.Join(s.running))
	}
	if holder.id != "" {
		preface = inventorydiff.Noun(holder.name) + " has that ID, so stop its processes, and "
		commands = append(commands, renumberCommand(holder, s.freeID()))
	}
	if have.id != "" {
		commands = append(commands, renumberCommand(have, id))
	} else {
		commands = append(commands, s.createCommand(ctx, name, id))
	}
	return fmt.Sprintf(`%srun "%s" on %s`, preface, strings.Join(commands, " && "), s.node.Name)
}

// firstSpareID is where the search for a free ID begins. Our choice: adduser counts up from 100, and useradd counts
// down from 999, so the other nodes are unlikely to use it.
const firstSpareID = 600

// freeID returns an ID that neither an account of this node nor an earlier piece of advice has.
func (s *survey) freeID() string {
	for s.spareID = max(s.spareID+1, firstSpareID); ; s.spareID++ {
		id := strconv.Itoa(s.spareID)
		if s.accounts.known[inventorydiff.User+id].id == "" && s.accounts.known[inventorydiff.Group+id].id == "" {
			return id
		}
	}
}

// createCommand returns the command that creates an account. id may be "".
func (s *survey) createCommand(ctx context.Context, name, id string) string {
	kind, bare := kindOf(name)
	words, option := []string{"useradd", "-r"}, "-u"
	if kind == inventorydiff.Group {
		words, option = []string{"groupadd", "-f", "-r"}, "-g" // useradd may have created it by then.
	} else if s.lookUp(ctx, inventorydiff.Group+bare, keepAnswer).id != "" {
		words = append(words, "-g", bare)
	}
	if id != "" {
		words = append(words, option, id)
	}
	return shell.Join(append(words, bare))
}

// renumberCommand returns the commands that change the ID of an account, and of its files on the node's own disks.
// They do nothing if other advice has changed the ID meanwhile, because they would take another account's files.
func renumberCommand(x account, id string) string {
	kind, name := kindOf(x.name)
	format := "usermod -u %[1]s %[2]s && find / /var /run -xdev -uid %[3]s -exec chown -h %[1]s {} +"
	if kind == inventorydiff.Group { // chgrp clears the set-group-ID bit of a program.
		format = `groupmod -g %[1]s %[2]s && find / /var /run -xdev -gid %[3]s -exec chgrp -h %[1]s {} \; ` +
			`-perm -2000 -exec chmod g+s {} +`
	}
	guard := fmt.Sprintf("getent %s %s | grep -q ^%s: && ", databases[kind], x.id, shell.Word(name))
	return guard + fmt.Sprintf(format, id, shell.Word(name), x.id)
}

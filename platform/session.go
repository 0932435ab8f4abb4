// This file ties a login session to the resource that has opened it. Where logind runs, pam_systemd moves whatever
// "su -" starts out of the caller's control group, into that of a new session. It also passes one variable of the
// caller's environment on to logind, as the name of the session's desktop (pam_systemd(8)). logind keeps that for as
// long as the session has processes, so it outlasts su and any restart of ours.

package platform

import (
	"encoding/hex"
	"path"
	"slices"
	"strings"
)

// SessionsDir has a file for each login session, named after its ID. sd_session_get_desktop(3) reads the same files,
// so logind need not answer.
const SessionsDir = "/run/systemd/sessions"

// sessionPrefix begins the desktop of a resource's session. The name follows in hexadecimal, which neither logind nor
// a unit file escapes.
const sessionPrefix = "haobox-"

// switchingServices are the PAM services of the programs that run a command as another user. A session of any other
// service is a person's login, even if a resource has started the sshd that serves it.
var switchingServices = []string{"su", "su-l", "runuser", "runuser-l", "sudo", "sudo-i"}

// SessionLabel returns the entry of the environment by which a program's sessions belong to a GroupName.
func SessionLabel(group string) string {
	return "XDG_SESSION_DESKTOP=" + sessionPrefix + hex.EncodeToString([]byte(group))
}

// Session is a login session that a resource has opened.
type Session struct {
	// Group is the GroupName of the resource, or "" for any other session.
	Group string
	// Cgroup is the control group of its processes.
	Cgroup string
}

// ParseSession reads the file of a session in SessionsDir.
func ParseSession(text string) Session {
	field := func(key string) string {
		_, rest, _ := strings.Cut("\n"+text, "\n"+key+"=")
		value, _, _ := strings.Cut(rest, "\n")
		return value
	}
	label, labelled := strings.CutPrefix(field("DESKTOP"), sessionPrefix)
	group, err := hex.DecodeString(label)
	if !labelled || err != nil {
		return Session{}
	}
	if !slices.Contains(switchingServices, field("SERVICE")) {
		return Session{}
	}
	return Session{Group: string(group), Cgroup: "/user.slice/user-" + field("UID") + ".slice/" + field("SCOPE")}
}

// SessionGroup returns the GroupName of the resource whose session has a control group, or "". read returns the text
// of a file, or "".
func SessionGroup(cgroup string, read func(file string) string) string {
	id, isSession := strings.CutPrefix(path.Base(cgroup), "session-")
	if !isSession {
		return ""
	}
	s := ParseSession(read(SessionsDir + "/" + strings.TrimSuffix(id, ".scope")))
	if s.Cgroup != cgroup { // A user or a container may have a group of the same name.
		return ""
	}
	return s.Group
}

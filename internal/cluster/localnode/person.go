package localnode

import (
	"cmp"

	"github.com/haobox/haobox/platform"
)

// Person names who runs this command, for logs and histories: "root", or "fred as root" after sudo.
func Person(env platform.Env) string {
	user, before := cmp.Or(env.Getenv("USER"), "root"), env.Getenv("SUDO_USER")
	if before != "" && before != user {
		return before + " as " + user
	}
	return user
}

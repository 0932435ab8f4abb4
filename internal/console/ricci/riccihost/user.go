package riccihost

import (
	"os"
	"os/user"
	"strconv"
)

// localUser names the person who runs this command, for the node's log.
func (c *Client) localUser() string {
	name := "uid " + strconv.Itoa(os.Getuid())
	if u, err := user.Current(); err == nil {
		name = u.Username
	}
	if by := c.Env.Getenv("SUDO_USER"); by != "" {
		return by + " as " + name
	}
	return name
}

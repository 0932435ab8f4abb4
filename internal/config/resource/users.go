// This file counts how many started occurrences a shared resource has on this node. The agent gets that number, so
// that it can leave a resource running that another service still uses.

package resource

// use records whether one occurrence counts as a user of its resource. State cannot tell:
// Failed also follows a failed start, and a stop that failed only further down.
type use struct{ counted bool }

// Others returns how many other occurrences of n's resource are started on this node.
func (n *Node) Others() int {
	if n.use != nil && n.use.counted {
		return *n.Resource.users - 1
	}
	return *n.Resource.users
}

// These are the arguments of setUser.
const (
	inUse    = true
	notInUse = false
)

// setUser makes n a user of its resource, or ends that. Repeating it changes nothing.
func (n *Node) setUser(user bool) {
	*n.Resource.users = n.Others()
	if user {
		*n.Resource.users++
	}
	n.ownUse().counted = user
}

func (n *Node) ownUse() *use {
	if n.use == nil {
		n.use = &use{}
	}
	return n.use
}

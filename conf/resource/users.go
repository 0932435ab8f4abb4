// This file counts how many started occurrences a shared resource has on this node. The agent gets that number, so
// that it can leave a resource running that another service still uses. An occurrence is a Node: one place in the
// tree of a service that refers to the resource. Resource.users and Node.use are pointers, because after a reload the
// old tree still stops things, and so shares them with the new one.

package resource

// use records whether one occurrence counts as a user of its resource. The node's State cannot tell that:
// it is also Failed after a failed start, and after a stop in which only a child has failed.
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

// ownUse returns n.use, which it creates if necessary.
func (n *Node) ownUse() *use {
	if n.use == nil {
		n.use = &use{}
	}
	return n.use
}

package resource

// Constraints holds the attributes of a service that the placement rules read. It travels as a whole: the replicated
// policy embeds it, and so does the scheduler's input. A new field therefore needs no code there, but it does change
// rgmanager's protocol.
type Constraints struct {
	// Require, Prefer and PreferAtStart are the conditions on the service's node, from the attributes require, prefer
	// and prefer_at_start.
	Require       []Condition `cbor:"1,keyasint,omitempty"`
	Prefer        []Condition `cbor:"2,keyasint,omitempty"`
	PreferAtStart []Condition `cbor:"3,keyasint,omitempty"`
	// After are the services that start first, as "type:name".
	After []string `cbor:"4,keyasint,omitempty"`
	// Uses is what the service takes of a node's capacity.
	Uses []Amount `cbor:"5,keyasint,omitempty"`
}

// ConstraintAttr declares an attribute that goes into Constraints. Such an attribute changes without a restart of the
// service. The validator checks its value, and refuses it in a cluster with central processing, where event scripts
// place the services.
type ConstraintAttr struct {
	Name string
	// Read parses a value, which is not "", into c. Even if it returns an error, c gets the parts that are valid.
	Read func(s *Set, c *Constraints, value string) error
	// Allowed lists the legal forms for the validator's message. Without it, Advice says what to do.
	Allowed, Advice string
}

const conditionForms = "service:NAME, vm:NAME, ATTRIBUTE, ATTRIBUTE=VALUE, or any(A,B) or all(A,B) of attributes, " +
	"each with or without ! in front"

// ConstraintAttrs has the attributes in the order in which they are read. It must not be changed.
var ConstraintAttrs = []ConstraintAttr{
	{Name: "require", Allowed: conditionForms, Read: func(_ *Set, c *Constraints, value string) (err error) {
		c.Require, err = ParseConditions(value)
		return err
	}},
	{Name: "prefer", Allowed: conditionForms, Read: func(_ *Set, c *Constraints, value string) (err error) {
		c.Prefer, err = ParseConditions(value)
		return err
	}},
	{Name: "prefer_at_start", Allowed: conditionForms, Read: func(_ *Set, c *Constraints, value string) (err error) {
		c.PreferAtStart, err = ParseConditions(value)
		return err
	}},
	{Name: "after", Read: func(s *Set, c *Constraints, value string) error {
		c.After = s.serviceList(value)
		return nil
	}},
	{Name: "uses", Advice: `write amounts such as uses="memory=8 cpu=2"`,
		Read: func(_ *Set, c *Constraints, value string) (err error) {
			c.Uses, err = ParseAmounts(value)
			return err
		}},
}

// ConstraintNames returns the names in ConstraintAttrs.
func ConstraintNames() (names []string) {
	for _, a := range ConstraintAttrs {
		names = append(names, a.Name)
	}
	return names
}

// Constraints reads the constraints of the service n, and calls report for each malformed value. A nil n has none.
func (s *Set) Constraints(n *Node, report func(ConstraintAttr, error)) (c Constraints) {
	for _, a := range ConstraintAttrs {
		if value := n.Get(a.Name); value != "" {
			if err := a.Read(s, &c, value); err != nil {
				report(a, err)
			}
		}
	}
	return c
}

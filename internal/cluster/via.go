package cluster

// Via is an engine whose events go through Pass, which hands them to deliver: now,
// later or not at all.
type Via struct {
	Engine
	Pass func(ev Event, deliver func(Event))
}

// Watch implements Engine.
func (v Via) Watch(deliver func(Event)) (stop func(), err error) {
	return v.Engine.Watch(func(ev Event) { v.Pass(ev, deliver) })
}

// Join implements Engine.
func (v Via) Join(group string, deliver func(Event)) (Group, error) {
	return v.Engine.Join(group, func(ev Event) { v.Pass(ev, deliver) })
}

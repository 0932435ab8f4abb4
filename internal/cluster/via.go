package cluster

// Via wraps an Engine, and lets its owner intercept the events. Each event goes to Pass, which may call deliver at
// once, later or never.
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

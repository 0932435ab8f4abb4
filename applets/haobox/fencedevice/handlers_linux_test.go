package fencedevice

import "testing"

func TestDeviceEdit_Unset(t *testing.T) {
	t.Parallel()
	const add = false
	for option, refused := range map[string]bool{"name": true, "agent": true, "delay": false} {
		if err := (DeviceEdit{Unset: []string{option}}).check(add); (err != nil) != refused {
			t.Errorf("unset %s: got the error %v, want a refusal: %t", option, err, refused)
		}
	}
}

package quorumdisk

import (
	"bytes"
	"testing"
)

// The mark fits on the smallest disk, leaves the other blocks alone, and ends with mkqdisk.
func TestMark(t *testing.T) {
	t.Parallel()
	d, mark := &memory{sector: 512, b: make([]byte, MinSize(512))}, bytes.Repeat([]byte{7}, 462)
	if err := Format(d, Header{}, 1, nil); err != nil {
		t.Fatal(err)
	}
	if err := WriteMark(d, mark); err != nil {
		t.Fatal(err)
	}
	err := ReadAll(d, nil).Node(MaxNodes).Err
	if err != nil || !bytes.HasPrefix(ReadMark(d), mark) {
		t.Errorf("read %x, %v", ReadMark(d), err)
	}
	err = Format(d, Header{}, 2, nil)
	if err != nil || ReadMark(d) != nil {
		t.Errorf("a new disk has the mark %x, %v", ReadMark(d), err)
	}
}

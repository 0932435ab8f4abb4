package main

import "testing"

func TestPage_PromisesAll_None(t *testing.T) {
	t.Parallel()
	if (page{}).promisesAll(shape{}) == nil {
		t.Error("a page without promises passes")
	}
}

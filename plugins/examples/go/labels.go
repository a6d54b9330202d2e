// Snapshot hooks in Go: no two snapshots get the same label. See ../README.md.
package main

import (
	"errors"
	"fmt"
)

var about = describe(kindSnapshot, "labels", "1.0", "zepto")

// How often each label was asked for.
var asked = map[string]int{}

func init() { fmt.Println("no labels yet") }

func handle(e event) int32 {
	switch e.kind {
	case evStop, evHealth:
		return e.reply(nil)
	case evSnapBegin:
		return e.reply(begin(string(span(e.body, snapLabelAt))))
	}
	return statusUnsupported
}

func begin(label string) error {
	if label == "crash" {
		panic("asked to crash")
	}
	asked[label]++
	fmt.Printf("label %q, request %d\n", label, asked[label])
	if asked[label] > 1 && label != "" {
		return errors.New("the label is taken")
	}
	return nil
}

// Go requires it, but it never runs.
func main() {}

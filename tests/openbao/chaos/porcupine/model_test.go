package main

import (
	"strconv"
	"strings"
	"testing"
)

// history parses lines of the form `START END PROCESS OP ARGUMENTS -> RESULT`. An argument is a version, `key=value`,
// `@secret` or a flag such as `stale`. A result has a version, `key=value`, `@name`, statuses or an error code.
func history(t *testing.T, text string) []*call {
	t.Helper()
	var calls []*call
	for _, line := range strings.Split(strings.TrimSpace(text), "\n") {
		input, output, _ := strings.Cut(line, "->")
		words := strings.Fields(input)
		start, startErr := strconv.ParseInt(words[0], 10, 64)
		end, endErr := strconv.ParseInt(words[1], 10, 64)
		if startErr != nil || endErr != nil {
			t.Fatalf("invalid times in %q", line)
		}
		c := &call{Start: start, End: end, Process: words[2], Op: words[3], Secret: "x"}
		arguments := fields(words[4:])
		c.Version, c.Data = arguments.Version, arguments.Data
		c.Stale, c.Stamps = strings.Contains(input, "stale"), strings.Contains(input, "stamps")
		c.Resent, c.Unindexed = strings.Contains(input, "resent"), strings.Contains(input, "unindexed")
		for _, name := range arguments.Names {
			c.Secret = name
		}
		c.Result = fields(strings.Fields(output))
		calls = append(calls, c)
	}
	return calls
}

func fields(words []string) result {
	found := result{Data: map[string]string{}}
	for _, word := range words {
		if number, err := strconv.Atoi(word); err == nil {
			found.Version = number
		} else if key, value, isPair := strings.Cut(word, "="); isPair {
			found.Data[key] = value
		} else if word[0] == '@' {
			found.Names = append(found.Names, word[1:])
		} else if word == strings.ToUpper(word) {
			found.Error = word
		} else {
			found.Statuses = append(found.Statuses, status(word))
		}
	}
	return found
}

const created = "0 1 A put a=1 -> 1\n"

// Each case is a history whose `?` is replaced with results that are linearizable (good) and results that aren't (bad).
var cases = []struct {
	name, history string
	good, bad     []string
}{
	{"read after create", created + "2 3 B read -> ?",
		[]string{"1 a=1", "TIMEOUT"}, []string{"SECRET_NOT_FOUND", "SECRET_DELETED", "1 a=2", "2 a=1"}},
	{"read after rotate", created + "2 3 A rotate a=2 -> 2\n4 5 B read -> ?",
		[]string{"2 a=2"}, []string{"1 a=1"}},
	{"read during rotate", created + "2 9 A rotate a=2 -> 2\n4 5 B read -> ?",
		[]string{"1 a=1", "2 a=2"}, []string{"1 a=2"}},
	{"read after another process read", created + "2 9 A rotate a=2 -> 2\n3 4 B read -> 2 a=2\n5 6 C read -> ?",
		[]string{"2 a=2"}, []string{"1 a=1"}},
	{"key write keeps other keys", created + "2 3 B write b=2 -> 2\n4 5 A read -> ?",
		[]string{"2 a=1 b=2"}, []string{"2 b=2"}},
	{"put replaces other keys", created + "2 3 B put b=2 -> 2\n4 5 A read -> ?",
		[]string{"2 b=2"}, []string{"2 a=1 b=2"}},
	{"write after destroy", created + "2 3 A destroy 1\n4 5 B write b=2 -> 2\n6 7 A read -> ?",
		[]string{"2 b=2"}, []string{"2 a=1 b=2"}},
	{"rotate after delete", created + "2 3 A delete\n4 5 B rotate b=2 -> 2\n6 7 A read -> ?",
		[]string{"2 b=2"}, []string{"2 a=1 b=2"}},
	{"write during destroy", created + "2 9 B write b=2 -> 2\n3 4 A destroy 1\n5 6 A read -> SECRET_DESTROYED\n" +
		"10 11 A read -> ?",
		[]string{"2 b=2", "2 a=1 b=2"}, []string{"2 a=1"}},
	{"patch during destroy", created + "2 9 B patch b=2 -> ?\n3 4 A destroy 1\n5 6 A read -> SECRET_DESTROYED",
		[]string{"SECRET_DESTROYED", "NOT_FOUND"}, []string{"2", "SECRET_NOT_FOUND"}},
	{"patch after create", created + "2 3 B patch b=2 -> ?",
		[]string{"2"}, []string{"SECRET_NOT_FOUND", "NOT_FOUND", "CAS_CONFLICT", "3"}},
	{"rotate after rotate", created + "2 3 A rotate a=2 -> 2\n4 5 B rotate a=3 -> ?",
		[]string{"3"}, []string{"CAS_CONFLICT", "SECRET_NOT_FOUND", "2"}},
	{"rotate during rotate", created + "2 5 A rotate a=2 -> 2\n4 6 B rotate a=3 -> ?",
		[]string{"3", "CAS_CONFLICT"}, []string{"2"}},
	{"rotate during a failed rotate", created + "2 5 A rotate a=2 -> CAS_CONFLICT\n4 6 B rotate a=3 -> ?",
		[]string{"2", "INDETERMINATE"}, []string{"CAS_CONFLICT", "NO_LEADER"}},
	{"write during one other write", created + "2 5 A write a=2 -> 2\n4 6 B write a=3 -> ?",
		[]string{"3"}, []string{"CAS_CONFLICT"}},
	{"write during eight other writes", "0 99 B write a=0 -> ?\n" + puts(writeAttempts),
		[]string{"9", "CAS_CONFLICT"}, []string{"10"}},
	{"current cas", created + "2 3 B cas 1 a=2 -> ?", []string{"2"}, []string{"CAS_CONFLICT"}},
	{"outdated cas", created + "2 3 B cas a=2 -> ?", []string{"CAS_CONFLICT"}, []string{"1", "2"}},
	{"undelete", created + "2 3 A delete\n4 5 B read -> SECRET_DELETED\n6 7 B undelete 1\n8 9 A read -> ?",
		[]string{"1 a=1"}, []string{"SECRET_DELETED"}},
	{"undelete after destroy", created + "2 3 A destroy 1\n4 5 B undelete 1\n6 7 A read 1 -> ?",
		[]string{"VERSION_DESTROYED"}, []string{"1 a=1", "VERSION_NOT_FOUND"}},
	{"destroy of a missing version", created + "2 3 B destroy 2 -> ?",
		[]string{"", "VERSION_NOT_FOUND"}, []string{"SECRET_NOT_FOUND", "VERSION_DESTROYED"}},
	{"destroy of an existing version", created + "2 3 B destroy 1 -> ?",
		[]string{""}, []string{"SECRET_NOT_FOUND", "VERSION_NOT_FOUND"}},
	{"undelete of a destroyed version", created + "2 3 A destroy 1\n4 5 B undelete 1 -> ?",
		[]string{"", "VERSION_DESTROYED"}, []string{"VERSION_NOT_FOUND"}},
	{"delete after create", created + "2 3 B delete -> ?", []string{""}, []string{"SECRET_NOT_FOUND"}},
	{"metadata", created + "2 3 A put a=2 -> 2\n4 5 A delete 1\n6 7 B metadata -> ?",
		[]string{"deleted live"}, []string{"live live", "deleted", "SECRET_NOT_FOUND"}},
	{"list", created + "2 3 A put @y a=2 -> 1\n4 5 A destroy 1\n6 7 B list -> ?",
		[]string{"@x @y"}, []string{"@x", "@y", "@x @y @z"}},
	{"list before the first version", "0 9 A put a=1 ? -> 1\n1 2 B list -> @x\n3 4 B read -> SECRET_NOT_FOUND",
		[]string{"stamps"}, []string{""}},
	{"failed write", created + "2 3 A write a=2 -> NO_LEADER\n4 5 B read -> ?", []string{"1 a=1"}, []string{"2 a=2"}},
	{"late write", created + "2 3 A write a=2 -> INDETERMINATE\n4 5 B read -> 1 a=1\n6 7 B read -> ?",
		[]string{"1 a=1", "2 a=2"}, []string{"3 a=2"}},
	{"late write keeps its cas", created + "2 3 A write a=2 -> INDETERMINATE\n4 5 B put a=3 -> 2\n6 7 B read -> ?",
		[]string{"2 a=3"}, []string{"3 a=2"}},
	{"late write after destroy", created + "2 3 A destroy 1\n4 5 B write b=2 -> INDETERMINATE\n6 7 A read -> ?",
		[]string{"SECRET_DESTROYED", "2 b=2"}, []string{"2 a=1 b=2"}},
	{"late delete", created + "2 3 A delete -> INDETERMINATE\n4 5 B put a=2 -> 2\n6 7 B read -> ?",
		[]string{"2 a=2", "SECRET_DELETED"}, []string{"1 a=1"}},
	{"stale read", created + "2 3 A put a=2 -> 2\n4 5 B read stale -> ?",
		[]string{"2 a=2", "1 a=1", "SECRET_NOT_FOUND"}, []string{"1 a=2", "3 a=2", "SECRET_DELETED", "SECRET_DESTROYED"}},
	{"stale read of own write", created + "2 3 A put a=2 -> 2\n4 5 A read stale -> ?",
		[]string{"2 a=2"}, []string{"1 a=1", "SECRET_NOT_FOUND"}},
	{"stale read of a future write", "0 1 B read stale -> ?\n2 3 A put a=1 -> 1",
		[]string{"SECRET_NOT_FOUND"}, []string{"1 a=1"}},
	{"stale read after undelete", created + "2 3 A delete\n4 5 A undelete 1\n6 7 B read stale -> ?",
		[]string{"1 a=1", "SECRET_DELETED"}, []string{"SECRET_DESTROYED"}},
	{"stale metadata", created + "2 3 B put a=2 -> 2\n4 5 A metadata stale -> ?",
		[]string{"live", "live live"}, []string{"", "live live live", "SECRET_NOT_FOUND"}},
	{"stale list", created + "2 3 B list stale -> ?", []string{"", "@x"}, []string{"@y"}},
	{"stale rotate", created + "2 3 B rotate stale a=2 -> ?\n4 5 A read -> 1 a=1",
		[]string{"CAS_CONFLICT"}, []string{"2"}},
	{"stale read of own destroy", created + "2 3 B destroy 1\n4 5 B read stale -> ?",
		[]string{"SECRET_DESTROYED"}, []string{"1 a=1"}},
	{"stale pinned read of own destroy", created + "2 3 A put a=2 -> 2\n4 5 B destroy 1\n6 7 B read 1 stale ? -> 1 a=1",
		nil, []string{"", "unindexed"}},
	{"stale read of a destroy", created + "2 3 ? destroy 1\n4 5 B read stale -> 1 a=1", []string{"A"}, []string{"B"}},
	{"stale read during own destroy", created + "2 ? B destroy 1\n4 5 A read -> SECRET_DESTROYED\n" +
		"6 7 B read stale -> 1 a=1",
		[]string{"9"}, []string{"3"}},
	{"stale read of own late destroy", created + "2 3 B destroy 1 -> ?\n4 5 A read -> SECRET_DESTROYED\n" +
		"6 7 B read stale -> 1 a=1",
		[]string{"INDETERMINATE"}, []string{""}},
	{"stale read of own second destroy", created + "2 3 A destroy 1\n4 5 B destroy 1\n6 7 A undelete 1\n" +
		"8 9 B read stale -> ?",
		[]string{"SECRET_DESTROYED"}, []string{"1 a=1"}},
	{"stale read after own destroy of a missing version", created + "2 3 B destroy 2\n4 5 A put a=2 -> 2\n" +
		"6 7 A destroy 2\n8 9 B read stale -> ?",
		[]string{"2 a=2", "SECRET_DESTROYED"}, nil},
	{"stale read of own delete", created + "2 3 B delete\n4 5 B read stale -> ?",
		[]string{"SECRET_DELETED"}, []string{"1 a=1"}},
	{"stale read of own undelete", created + "2 3 A delete\n4 5 B undelete 1\n6 7 B read stale -> ?",
		[]string{"1 a=1"}, []string{"SECRET_DELETED"}},
	{"stale read after own delete was undone", created + "2 3 B delete\n4 5 A undelete 1\n6 7 A delete\n" +
		"8 9 B read stale -> ?",
		[]string{"1 a=1", "SECRET_DELETED"}, nil},
	{"stale metadata of own destroy", created + "2 3 B destroy 1\n4 5 B metadata stale -> ?",
		[]string{"destroyed"}, []string{"live", "deleted"}},
	{"stale metadata without an index", created + "2 3 B destroy 1\n4 5 B metadata stale unindexed -> ?",
		[]string{"destroyed", "live"}, []string{"deleted"}},
	{"stale list of own secret", created + "2 3 A list stale -> ?", []string{"@x"}, []string{""}},
	{"stale list during own write", "0 9 A put a=1 -> 1\n1 2 B read -> 1 a=1\n3 4 A list stale -> ?",
		[]string{"", "@x"}, nil},
	{"stale list without an index", created + "2 3 A list stale unindexed -> ?", []string{"", "@x"}, []string{"@y"}},
	{"stale base after destroy", created + "2 3 A destroy 1\n4 5 B ? stale b=2 -> 2\n6 7 A read -> 2 a=1 b=2",
		nil, []string{"write", "rotate", "patch"}},
	{"stale base of a late write", created + "2 3 A destroy 1\n4 5 B ? stale resent b=2 -> INDETERMINATE\n" +
		"6 7 A read -> 2 a=1 b=2",
		nil, []string{"write", "rotate", "patch"}},
	{"stale base after undelete", created + "2 3 A delete\n4 5 A undelete 1\n6 7 B write stale b=2 -> 2\n" +
		"8 9 A read -> ?",
		[]string{"2 a=1 b=2"}, []string{"2 b=2"}},
	{"lost write", created + "2 3 B write stale resent a=2 -> 2\n4 5 A metadata -> ?",
		[]string{"live live"}, []string{"live", "live live live"}},
	{"lost destroy", created + "2 3 B destroy 1 stale resent unindexed\n4 5 A metadata -> ?",
		[]string{"destroyed"}, []string{"live"}},
	{"late copy of a delete", created + "2 3 B delete ?\n4 5 A undelete 1\n6 7 A read -> SECRET_DELETED",
		[]string{"1 resent"}, []string{"1", "1 unindexed", "resent"}},
	{"delete that is verified", created + "2 9 B delete ?\n3 4 A read -> SECRET_DELETED\n5 6 A undelete 1\n" +
		"10 11 A read -> SECRET_DELETED",
		[]string{"1 unindexed"}, []string{"", "1", "unindexed"}},
	{"no acknowledged change", "0 1 A put a=1 -> ?\n2 3 B read -> SECRET_NOT_FOUND",
		nil, []string{"INDETERMINATE", "NO_LEADER"}},
	{"only indeterminate changes", "0 1 A put a=1 -> INDETERMINATE\n2 3 B destroy 1 -> INDETERMINATE\n4 5 A read -> ?",
		nil, []string{"1 a=1", "SECRET_NOT_FOUND", "SECRET_DESTROYED"}},
	{"mostly indeterminate changes", created + "2 3 A put a=2 -> INDETERMINATE\n4 5 A delete -> ?",
		[]string{""}, []string{"INDETERMINATE"}},
}

// puts returns `count` consecutive writes.
func puts(count int) string {
	var lines []string
	for number := 1; number <= count; number++ {
		text := strconv.Itoa(number)
		lines = append(lines, text+"0 "+text+"1 A put a="+text+" -> "+text)
	}
	return strings.Join(lines, "\n")
}

func TestModelAcceptsOnlyLinearizableResults(t *testing.T) {
	for _, c := range cases {
		for expected, results := range [][]string{c.good, c.bad} {
			for _, result := range results {
				violations, err := check(history(t, strings.Replace(c.history, "?", result, 1)))
				if err != nil || len(violations) != expected {
					t.Errorf("%s, with %q: expected %d violations, got %q, %v", c.name, result, expected, violations, err)
				}
			}
		}
	}
}

func TestViolationNamesTheCall(t *testing.T) {
	violations, _ := check(history(t, created+"2 3 A rotate a=2 -> 2\n4 5 B read -> 1 a=1\n6 7 C read -> 2 a=2"))
	if len(violations) != 1 || !strings.Contains(violations[0], `B: read x -> {"version":1,"data":{"a":"1"}}, after:`) {
		t.Errorf("got %q", violations)
	}
}

func TestMalformedHistoryIsAnError(t *testing.T) {
	for _, text := range []string{"", "{", `{"op":"copy"}`, `{"op":"read","strange":1}`} {
		if _, err := parse(strings.NewReader(text)); err == nil {
			t.Errorf("%q was accepted", text)
		}
	}
}

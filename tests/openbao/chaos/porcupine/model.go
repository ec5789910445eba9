// This file is the sequential specification of a KVv2 secret, as baokit's calls present it.

package main

import (
	"reflect"

	"github.com/anishathalye/porcupine"
)

// writeAttempts is how many conflicts `write` absorbs before it reports one.
const writeAttempts = 8

type status string

const (
	missing   status = "missing"
	live      status = "live"
	deleted   status = "deleted"
	destroyed status = "destroyed"
)

type version struct {
	Data   map[string]string
	Status status
	// wasDeleted stays set after an undeletion, which a lagging node may not have seen.
	wasDeleted bool
	// changes holds the deletions, undeletions and destructions since the version last became readable or unreadable.
	changes map[*call]bool
}

// secret holds the versions of a secret, oldest first. It is empty if only the metadata exists.
type secret []version

func (s secret) status(number int) status {
	if number < 1 || number > len(s) {
		return missing
	}
	return s[number-1].Status
}

// base is what a conditional write has read: the newest version's number, and its data if it was live.
type base struct {
	version int
	data    map[string]string
}

// state is immutable: a step copies what it changes.
type state struct {
	// exists is set once the secret has metadata, which makes lists include it.
	exists   bool
	versions secret
	bases    map[*call]base
	isOver   bool
}

var model = porcupine.Model{
	Init: func() any { return state{bases: map[*call]base{}} },
	Step: func(before, input, _ any) (bool, any) {
		after, ok := before.(state).apply(input.(step))
		return ok, after
	},
	Equal: reflect.DeepEqual,
}

// apply returns the state after a step, and whether the step is possible in this state.
func (s state) apply(next step) (state, bool) {
	c := next.call
	switch {
	case s.isOver || next.phase == phaseEnd:
		return state{isOver: true}, true
	case next.phase == phaseStamp:
		return s.with(s.versions), true
	case next.phase == phaseRead:
		return s.readBase(c)
	case next.phase == phaseCheck:
		return s.checkMiss(c)
	case next.phase == phaseCommit && c.hasMissed():
		s.bases = clone(s.bases)
		s.bases[c] = base{}
		return s.changeStatus(c, next.phase), true
	case c.isQuery() && c.Stale:
		return s, s.onceShowed(c, next.known)
	case c.isQuery():
		return s, s.shows(c)
	case c.addsVersion():
		return s.write(c)
	}
	return s.changeStatus(c, next.phase), c.Result.Error == "" || c.Result.Error == indeterminate || c.hasMissed()
}

// checkMiss checks the error of a call that has missed its target. The entry in `bases` shows that it has committed.
func (s state) checkMiss(c *call) (state, bool) {
	_, hasCommitted := s.bases[c]
	s.bases = clone(s.bases)
	delete(s.bases, c)
	expected := secretNotFound
	if s.exists {
		expected = absence(s.versions.status(c.Version), true)
	}
	return s, hasCommitted && (c.Stale || c.Result.Error == expected)
}

func (s state) with(versions secret) state {
	s.exists, s.versions = true, versions
	return s
}

func (s state) readBase(c *call) (state, bool) {
	versions := s.versions
	read := base{version: len(versions)}
	if versions.status(read.version) == live {
		read.data = versions[read.version-1].Data
	}
	s.bases = clone(s.bases)
	s.bases[c] = read
	return s, c.Result.Error != "" || c.Result.Version == read.version+1
}

// write applies a call that adds a version, or checks the reason why it added none.
func (s state) write(c *call) (state, bool) {
	if !c.readsFirst() {
		s, _ = s.readBase(c)
	}
	read, hasRead := s.bases[c]
	if !hasRead {
		return s, false
	}
	s.bases = clone(s.bases)
	delete(s.bases, c)
	if c.Op == opCas {
		read.version = c.Version
	}
	versions := s.versions
	newest := len(versions)
	switch c.Result.Error {
	case "", indeterminate:
	case casConflict:
		if c.Op == opPut || c.Op == opWrite {
			return s, newest >= read.version+writeAttempts
		}
		return s, newest != read.version
	case notFound:
		return s, c.Op == opPatch && versions.status(newest) != live
	default:
		return s, c.Op == opPatch && c.Result.Error == absence(versions.status(newest), false)
	}
	isReported := c.Result.Error == indeterminate || c.Result.Version == newest+1
	if read.version != newest || !isReported || (c.Op == opPatch && versions.status(newest) != live) {
		return s, false
	}
	data := map[string]string{}
	if c.Op != opPut && c.Op != opCas {
		data = clone(read.data)
	}
	for key, value := range c.Data {
		data[key] = value
	}
	return s.with(append(versions[:newest:newest], version{Data: data, Status: live})), true
}

// changeStatus applies a deletion, undeletion or destruction, which ignore missing and destroyed versions.
func (s state) changeStatus(c *call, phase phase) state {
	versions := append(secret(nil), s.versions...)
	number := c.Version
	if number == 0 {
		number = len(versions)
	}
	if now := versions.status(number); now == missing || (now == destroyed && c.Op == opUndelete) {
		return s
	}
	changed := &versions[number-1]
	if (changed.Status == live) != (c.Op == opUndelete) {
		changed.changes = nil
	}
	switch {
	case c.Op == opUndelete:
		changed.Status = live
	case c.Op == opDestroy:
		changed.Status = destroyed
	case changed.Status != destroyed:
		changed.Status, changed.wasDeleted = deleted, true
	}
	if phase == phaseCommit {
		changed.changes = clone(changed.changes)
		changed.changes[c] = true
	}
	return s.with(versions)
}

// shows reports whether a query returned exactly this state.
func (s state) shows(c *call) bool {
	versions := s.versions
	switch c.Op {
	case opList:
		return c.Result.Error == "" && c.isListed() == s.exists
	case opMetadata:
		if !s.exists {
			return c.Result.Error == secretNotFound
		}
		for index, status := range c.Result.Statuses {
			if status != versions.status(index+1) {
				return false
			}
		}
		return c.Result.Error == "" && len(c.Result.Statuses) == len(versions)
	}
	number := c.Version
	if number == 0 {
		number = len(versions)
	}
	if status := versions.status(number); status != live {
		return c.Result.Error == absence(status, c.Version != 0)
	}
	return c.Result.Version == number && reflect.DeepEqual(c.Result.Data, versions[number-1].Data)
}

// absence returns the error code for reading a version with this status, or "" if it is live.
func absence(of status, isPinned bool) string {
	if isPinned {
		return map[status]string{missing: versionNotFound, deleted: versionDeleted, destroyed: versionDestroyed}[of]
	}
	return map[status]string{missing: secretNotFound, deleted: secretDeleted, destroyed: secretDestroyed}[of]
}

func clone[K comparable, V any](original map[K]V) map[K]V {
	copied := make(map[K]V, len(original)+1)
	for key, value := range original {
		copied[key] = value
	}
	return copied
}

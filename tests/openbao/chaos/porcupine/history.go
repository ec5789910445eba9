// This file defines the history's format, and splits each call into the atomic steps that Porcupine orders.

package main

import (
	"math"

	"github.com/anishathalye/porcupine"
)

// The operations of a history.
const (
	opRead     = "read"     // the newest version, or Version
	opMetadata = "metadata" // the status of every version
	opList     = "list"     // the names in the folder
	opPut      = "put"      // replaces the whole secret
	opCas      = "cas"      // replaces the whole secret if the newest version is Version
	opWrite    = "write"    // sets a key, and starts over after a conflict
	opRotate   = "rotate"   // sets a key, and fails on a conflict
	opPatch    = "patch"    // sets a key of a live version
	opDelete   = "delete"   // the newest version, or Version
	opUndelete = "undelete"
	opDestroy  = "destroy"
)

// The error codes that make a claim about the stored state. Any other code claims that the call had no effect.
const (
	indeterminate    = "INDETERMINATE"
	casConflict      = "CAS_CONFLICT"
	notFound         = "NOT_FOUND"
	secretNotFound   = "SECRET_NOT_FOUND"
	secretDeleted    = "SECRET_DELETED"
	secretDestroyed  = "SECRET_DESTROYED"
	versionNotFound  = "VERSION_NOT_FOUND"
	versionDeleted   = "VERSION_DELETED"
	versionDestroyed = "VERSION_DESTROYED"
)

// call is one line of a history. Start and End are nanoseconds on one clock.
type call struct {
	Process string            `json:"process"`
	Start   int64             `json:"start"`
	End     int64             `json:"end"`
	Op      string            `json:"op"`
	Folder  string            `json:"folder"`
	Secret  string            `json:"secret,omitempty"`
	Version int               `json:"version,omitempty"`
	Data    map[string]string `json:"data,omitempty"`
	Strong  bool              `json:"strong,omitempty"`
	// Stamps is set if the call creates a new secret's metadata before its first version, as the Secrets API does.
	Stamps bool `json:"stamps,omitempty"`
	// Stale is set if a lagging node was allowed to respond.
	Stale bool `json:"stale,omitempty"`
	// Resent is set if an attempt may have got no response. A node can apply that attempt after the call has ended.
	Resent bool `json:"resent,omitempty"`
	// Unindexed is set if the server reports no index, as before OpenBao 2.7.
	Unindexed bool   `json:"unindexed,omitempty"`
	Result    result `json:"result"`
}

type result struct {
	Error    string            `json:"error,omitempty"`
	Version  int               `json:"version,omitempty"`
	Data     map[string]string `json:"data,omitempty"`
	Names    []string          `json:"names,omitempty"`
	Statuses []status          `json:"statuses,omitempty"`
}

func (c *call) isQuery() bool {
	return c.Op == opRead || c.Op == opMetadata || c.Op == opList
}

func (c *call) addsVersion() bool {
	return c.Op == opPut || c.Op == opCas || c.Op == opWrite || c.Op == opRotate || c.Op == opPatch
}

func (c *call) changesStatus() bool {
	return c.Op == opDelete || c.Op == opUndelete || c.Op == opDestroy
}

// hasMissed reports whether an undeletion or destruction was applied, and then found its target missing or destroyed.
func (c *call) hasMissed() bool {
	code := c.Result.Error
	isMissing := code == secretNotFound || code == versionNotFound
	return (c.Op == opDestroy && isMissing) || (c.Op == opUndelete && (isMissing || code == versionDestroyed))
}

// precedes reports whether the call succeeded before the same process began `other`.
func (c *call) precedes(other *call) bool {
	return c.Process == other.Process && c.End < other.Start && c.Result.Error == ""
}

func (c *call) isListed() bool {
	for _, name := range c.Result.Names {
		if name == c.Secret {
			return true
		}
	}
	return false
}

// isInformative reports whether the result says anything about the stored state, or the call may have changed it.
func (c *call) isInformative() bool {
	switch c.Result.Error {
	case "":
		return true
	case indeterminate:
		return !c.isQuery()
	case casConflict, notFound, secretNotFound, secretDeleted, secretDestroyed, versionNotFound, versionDeleted,
		versionDestroyed:
		return c.isQuery() || !c.Stale || c.hasMissed()
	}
	return false
}

// readsFirst reports whether the result depends on a read that precedes the call's conditional write.
func (c *call) readsFirst() bool {
	if !c.addsVersion() || c.Op == opCas {
		return false
	}
	if c.Result.Error == "" {
		return c.Op == opWrite || c.Op == opRotate
	}
	return c.Result.Error == casConflict || c.Result.Error == indeterminate
}

type phase int

const (
	phaseStamp  phase = iota // creates the metadata
	phaseRead                // reads the base of a conditional write
	phaseCommit              // takes effect, and produces the result
	phaseCheck               // finds that the commit has missed its target
	phaseRepeat              // applies a deletion, undeletion or destruction again
	phaseEnd                 // follows every call; steps that are still open afterwards never happened
)

// step is an atomic part of a call.
type step struct {
	phase phase
	call  *call
	known knowledge
}

// knowledge is what a process knew of a secret when it began a stale call.
type knowledge struct {
	// newest is the highest version that it had read or written.
	newest     int
	hasWritten bool
}

// never is the return time of a step that may take effect at any later time, or not at all.
const never = math.MaxInt64

// bySecret groups the calls by path. A list takes several requests, so it counts as one query per secret of its folder.
func bySecret(calls []*call) map[string][]*call {
	folders := map[string]map[string]bool{}
	for _, c := range calls {
		if folders[c.Folder] == nil {
			folders[c.Folder] = map[string]bool{}
		}
		for _, name := range c.Result.Names {
			folders[c.Folder][name] = true
		}
		if c.Op != opList {
			folders[c.Folder][c.Secret] = true
		}
	}
	secrets := map[string][]*call{}
	for _, c := range calls {
		for name := range folders[c.Folder] {
			if c.Op == opList || c.Secret == name {
				own, path := *c, c.Folder+"/"+name
				own.Secret = name
				secrets[path] = append(secrets[path], &own)
			}
		}
	}
	return secrets
}

// steps returns the steps of one secret's calls.
func steps(calls []*call) []porcupine.Operation {
	var all []porcupine.Operation
	var last int64
	for _, c := range calls {
		add := func(phase phase, isOpen bool) {
			operation := porcupine.Operation{Input: step{phase, c, knownBefore(calls, c)}, Call: c.Start, Return: c.End}
			if isOpen {
				operation.Return = never
			}
			all = append(all, operation)
		}
		if c.End > last {
			last = c.End
		}
		if c.Stamps {
			add(phaseStamp, c.Result.Error != "")
		}
		if !c.isInformative() {
			continue
		}
		if c.readsFirst() {
			add(phaseRead, false)
		}
		add(phaseCommit, c.Result.Error == indeterminate)
		if c.hasMissed() {
			add(phaseCheck, false)
		}
		if !c.changesStatus() || c.Version == 0 {
			continue
		}
		if c.Resent {
			add(phaseRepeat, true)
		} else if c.Unindexed {
			// baokit verifies the change, and repeats it if another process has already undone it.
			add(phaseRepeat, c.Result.Error == indeterminate)
		}
	}
	return append(all, porcupine.Operation{Input: step{phase: phaseEnd}, Call: last + 1, Return: last + 1})
}

func knownBefore(calls []*call, stale *call) knowledge {
	var known knowledge
	for _, c := range calls {
		if !stale.Stale || !c.precedes(stale) {
			continue
		}
		if isPinned := c.Op == opRead && c.Version != 0; !isPinned && c.Result.Version > known.newest {
			known.newest = c.Result.Version
		}
		known.hasWritten = known.hasWritten || c.addsVersion()
	}
	return known
}

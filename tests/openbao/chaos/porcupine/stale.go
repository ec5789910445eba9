// This file specifies what a lagging node may return: any earlier state that includes the process's own changes.

package main

import "reflect"

// onceShowed reports whether a lagging node could have returned a query's result.
func (s state) onceShowed(c *call, known knowledge) bool {
	versions, found := s.versions, c.Result
	switch {
	case c.Op == opList && c.isListed():
		return s.exists
	case c.Op == opList:
		// Only the index keeps a lagging node from serving a list.
		return found.Error == "" && (!known.hasWritten || c.Unindexed)
	case found.Error == secretNotFound:
		return known.newest == 0
	case found.Error == versionNotFound:
		return known.newest < c.Version
	case c.Op == opMetadata:
		return found.Error == "" && known.newest <= len(found.Statuses) && versions.onceHadStatuses(c)
	}
	isPinned := c.Version != 0
	for index, old := range versions {
		number := index + 1
		if (isPinned && number != c.Version) || (!isPinned && number < known.newest) {
			continue
		}
		for _, shown := range []status{live, deleted, destroyed} {
			isShown := found.Error == absence(shown, isPinned) &&
				(shown != live || (found.Version == number && reflect.DeepEqual(found.Data, old.Data)))
			if isShown && old.onceWas(shown) && !old.undoesOwnChange(shown, c) {
				return true
			}
		}
	}
	return false
}

// onceHadStatuses reports whether a lagging node could have returned each status of a metadata query.
func (s secret) onceHadStatuses(c *call) bool {
	for index, shown := range c.Result.Statuses {
		// Without an index, baokit compares only the newest version with what it has seen.
		if index >= len(s) || !s[index].onceWas(shown) || (!c.Unindexed && s[index].undoesOwnChange(shown, c)) {
			return false
		}
	}
	return true
}

func (v version) onceWas(shown status) bool {
	return shown == live || shown == v.Status || (shown == deleted && v.wasDeleted)
}

// undoesOwnChange reports whether showing this status to `query` hides an earlier change by the same process.
func (v version) undoesOwnChange(shown status, query *call) bool {
	for change := range v.changes {
		if change.precedes(query) && (shown == live) != (v.Status == live) {
			return true
		}
	}
	return false
}

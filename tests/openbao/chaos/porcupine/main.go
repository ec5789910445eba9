// Command checker decides with Porcupine whether a history of baokit calls is linearizable.
//
// It reads one call per line from the file in its argument, and prints a JSON array that explains each secret whose
// calls are not linearizable, or that the history proves too little. It exits with 1 only if it reaches no verdict.
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"sort"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"
)

// searchLimit bounds the search for one secret, which usually takes milliseconds.
const searchLimit = 2 * time.Minute

// excerptLength is how many calls an explanation shows.
const excerptLength = 12

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "checker:", err)
		os.Exit(1)
	}
}

func run(arguments []string) error {
	if len(arguments) != 1 {
		return errors.New("pass the file with the history as the only argument")
	}
	file, err := os.Open(arguments[0])
	if err != nil {
		return err
	}
	defer file.Close()
	calls, err := parse(file)
	if err != nil {
		return err
	}
	violations, err := check(calls)
	if err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(violations)
}

func parse(history io.Reader) ([]*call, error) {
	decoder := json.NewDecoder(history)
	decoder.DisallowUnknownFields()
	var calls []*call
	for {
		c := new(call)
		switch err := decoder.Decode(c); {
		case err == io.EOF && len(calls) > 0:
			return calls, nil
		case err != nil:
			return nil, fmt.Errorf("call %d is unreadable: %w", len(calls)+1, err)
		case !c.isQuery() && !c.addsVersion() && !c.changesStatus():
			return nil, fmt.Errorf("call %d has the unknown operation %q", len(calls)+1, c.Op)
		}
		calls = append(calls, c)
	}
}

// check returns an explanation for each secret whose calls are not linearizable.
func check(calls []*call) ([]string, error) {
	violations := []string{}
	for path, calls := range bySecret(calls) {
		history := steps(calls)
		switch verdict, info := porcupine.CheckOperationsVerbose(model, history, searchLimit); verdict {
		case porcupine.Illegal:
			violations = append(violations, path+": "+explain(calls, history, info))
		case porcupine.Unknown:
			return nil, fmt.Errorf("%s: no verdict within %v; record fewer calls per secret", path, searchLimit)
		}
	}
	sort.Strings(violations)
	if len(violations) == 0 {
		violations = append(violations, vacuity(calls)...)
	}
	return violations, nil
}

// vacuity explains why a history proves too little, if it does: an indeterminate change fits any order.
func vacuity(calls []*call) []string {
	results := map[string]int{}
	for _, c := range calls {
		if !c.isQuery() {
			results[c.Result.Error]++
		}
	}
	acknowledged, unknown := results[""], results[indeterminate]
	if acknowledged > 0 && acknowledged >= unknown {
		return nil
	}
	return []string{fmt.Sprintf("too few changes succeeded: %d, and %d were %s", acknowledged, unknown, indeterminate)}
}

// explain names the call that the longest valid order could not include, and lists the calls just before its end.
func explain(calls []*call, history []porcupine.Operation, info porcupine.LinearizationInfo) string {
	var longest []porcupine.Operation
	for _, order := range info.PartialLinearizationsOperations()[0] {
		if len(order) > len(longest) {
			longest = order
		}
	}
	isOrdered := map[any]bool{}
	for _, operation := range longest {
		isOrdered[operation.Input] = true
	}
	first := porcupine.Operation{Return: never}
	for _, operation := range history {
		if !isOrdered[operation.Input] && operation.Return < first.Return {
			first = operation
		}
	}
	stuck := first.Input.(step).call
	var lines []string
	for _, c := range calls {
		if c != stuck && c.Start <= stuck.End && (!c.isQuery() || c.Op == opRead || c.Op == stuck.Op) {
			lines = append(lines, "\n  "+c.String())
		}
	}
	if len(lines) > excerptLength {
		lines = lines[len(lines)-excerptLength:]
	}
	return fmt.Sprintf("no order explains %v, after:%s", stuck, strings.Join(lines, ""))
}

func (c *call) String() string {
	// These types always serialise.
	found, _ := json.Marshal(c.Result)
	text := fmt.Sprintf("[%.1f, %.1f ms] %s: %s %s", float64(c.Start)/1e6, float64(c.End)/1e6, c.Process, c.Op, c.Secret)
	if c.Version != 0 {
		text += fmt.Sprintf(" version %d", c.Version)
	}
	for key, value := range c.Data {
		text += fmt.Sprintf(" %s=%s", key, value)
	}
	if c.Stale {
		text += " (may be stale)"
	}
	return fmt.Sprintf("%s -> %s", text, found)
}

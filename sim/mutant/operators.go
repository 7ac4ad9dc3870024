package mutant

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"regexp"
	"strings"

	"holdfast/sim/mutant/site"
	"holdfast/sim/patch"

	"github.com/cespare/xxhash/v2"
)

// boundaries lists, for each comparison, the operator of the mutant and the result of site.Compare for equal operands
// that has the same effect.
var boundaries = map[token.Token]struct {
	moved token.Token
	tie   int
}{
	token.LSS: {moved: token.LEQ, tie: -1},
	token.LEQ: {moved: token.LSS, tie: 1},
	token.GTR: {moved: token.GEQ, tie: 1},
	token.GEQ: {moved: token.GTR, tie: -1},
}

// neutralOperands lists, for each logical operator, the call that keeps an operand from affecting the result.
var neutralOperands = map[token.Token]string{token.LAND: "%s.Assume(", token.LOR: "%s.Ignore("}

var (
	// errorCheck matches a condition that only tests for an error.
	errorCheck = regexp.MustCompile(`^[\w.]*[eE]rr(\(\))? != nil$`)
	// keptCall matches the functions whose calls are never dropped. A function may not compile without its panic, and
	// any test detects an unbalanced mutex. Assertions have no effect on correct code.
	keptCall = regexp.MustCompile(`^panic$|^invariant\.Check$|\.(R?Lock|R?Unlock)$`)
)

// assertionPrefix begins the names of the methods that only invariant.Check calls. They are not mutated.
const assertionPrefix = "verify"

// sourceFile is a file from which mutants were generated.
type sourceFile struct {
	path         string // relative to the root of the module
	source       string
	afterPackage int // offset of the end of the package clause
}

// mutator applies the mutation operators to a file. They only wrap existing code, so every mutant compiles, and line
// numbers are preserved.
type mutator struct {
	file        *sourceFile
	positions   *token.File
	function    string
	occurrences map[string]int // distinguishes equal changes within a function
	mutants     []Mutant
}

// mutate returns all mutants of a source file.
func mutate(path, source string) ([]Mutant, error) {
	files := token.NewFileSet()
	parsed, err := parser.ParseFile(files, path, source, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	positions := files.File(parsed.Pos())
	m := &mutator{
		file:        &sourceFile{path: path, source: source, afterPackage: positions.Offset(parsed.Name.End())},
		positions:   positions,
		occurrences: map[string]int{},
	}
	for _, d := range parsed.Decls {
		if f, ok := d.(*ast.FuncDecl); ok && f.Body != nil && !strings.HasPrefix(f.Name.Name, assertionPrefix) {
			m.function = functionName(f)
			ast.Inspect(f.Body, m.visit)
		}
	}
	return m.mutants, nil
}

func functionName(f *ast.FuncDecl) string {
	if f.Recv == nil {
		return f.Name.Name
	}
	return strings.TrimPrefix(types.ExprString(f.Recv.List[0].Type), "*") + "." + f.Name.Name
}

func (m *mutator) visit(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.GenDecl:
		return n.Tok == token.VAR // constants must remain constant
	case *ast.IfStmt:
		m.mutateIf(n)
	case *ast.SwitchStmt:
		m.negateCases(n)
	case *ast.BinaryExpr:
		m.moveBoundary(n)
		m.dropOperands(n)
	case *ast.BlockStmt:
		m.dropStatements(n.List)
	case *ast.CaseClause:
		m.dropStatements(n.Body)
	case *ast.CommClause:
		m.dropStatements(n.Body)
	}
	return true
}

func (m *mutator) mutateIf(n *ast.IfStmt) {
	header := m.text(n.Pos(), n.Cond.End())
	if errorCheck.MatchString(types.ExprString(n.Cond)) {
		// A negated error check would fail every successful call, and only inflate the score.
		m.add(n.Cond, "drop error check: "+header, "%s.Ignore(", ")")
		return
	}
	m.negate(n.Cond)
	if n.Else == nil {
		m.add(n.Cond, "drop statement: "+header+" {...}", "%s.Ignore(", ")")
	}
}

func (m *mutator) negateCases(n *ast.SwitchStmt) {
	if n.Tag != nil {
		return
	}
	for _, clause := range n.Body.List {
		for _, condition := range clause.(*ast.CaseClause).List {
			m.negate(condition)
		}
	}
}

func (m *mutator) negate(condition ast.Expr) {
	m.add(condition, "negate condition: "+m.text(condition.Pos(), condition.End()), "%s.Negate(", ")")
}

// moveBoundary rewrites a < b as site.Compare(s, a, b, tie) < 0.
func (m *mutator) moveBoundary(n *ast.BinaryExpr) {
	boundary, ok := boundaries[n.Op]
	if !ok {
		return
	}
	change := fmt.Sprintf("move boundary to %s: %s", boundary.moved, m.text(n.Pos(), n.End()))
	operator := m.positions.Offset(n.OpPos)
	m.add(n, change, "mutants.Compare(&%s, ", fmt.Sprintf(", %d) %s 0", boundary.tie, n.Op),
		patch.Insertion{Offset: operator, Text: ", /*"},
		patch.Insertion{Offset: operator + len(n.Op.String()), Text: "*/"})
}

// dropOperands replaces each operand of && with true, and each operand of || with false. The operand is still evaluated.
func (m *mutator) dropOperands(n *ast.BinaryExpr) {
	prefix, ok := neutralOperands[n.Op]
	if !ok {
		return
	}
	for _, operand := range []ast.Expr{n.X, n.Y} {
		if chain, ok := operand.(*ast.BinaryExpr); ok && chain.Op == n.Op {
			continue // its operands are dropped one at a time
		}
		m.add(operand, fmt.Sprintf("drop operand of %s: %s", n.Op, m.text(operand.Pos(), operand.End())), prefix, ")")
	}
}

func (m *mutator) dropStatements(statements []ast.Stmt) {
	for _, s := range statements {
		if canDrop(s) {
			m.add(s, "drop statement: "+m.text(s.Pos(), s.End()), "if !%s.Active() { ", " }")
		}
	}
}

func canDrop(s ast.Stmt) bool {
	switch s := s.(type) {
	case *ast.ExprStmt:
		call, ok := s.X.(*ast.CallExpr)
		return !ok || !keptCall.MatchString(types.ExprString(call.Fun))
	case *ast.DeferStmt:
		return !keptCall.MatchString(types.ExprString(s.Call.Fun))
	case *ast.AssignStmt:
		return s.Tok != token.DEFINE
	case *ast.IncDecStmt, *ast.SendStmt, *ast.GoStmt:
		return true
	}
	return false
}

// add adds a mutant that wraps n in a prefix and a suffix. The prefix is a format for the name of the site's variable.
func (m *mutator) add(n ast.Node, change, prefix, suffix string, inside ...patch.Insertion) {
	id := m.nextID(change)
	variable := "site" + id
	depth := len(m.mutants) + 1 // outer nodes are visited first
	m.mutants = append(m.mutants, Mutant{
		ID:    id,
		Fault: fmt.Sprintf("%s:%d: %s: %.160s", m.file.path, m.positions.Line(n.Pos()), m.function, change),
		file:  m.file,
		insertions: append(inside,
			patch.Insertion{Offset: m.positions.Offset(n.Pos()), Order: depth, Text: fmt.Sprintf(prefix, variable)},
			patch.Insertion{Offset: m.positions.Offset(n.End()), Order: -depth, Text: suffix},
			patch.Insertion{Offset: len(m.file.source), Text: site.Declaration(variable, id)}),
	})
}

// nextID returns an ID that does not depend on positions, so that it survives unrelated edits.
func (m *mutator) nextID(change string) string {
	const digits = 12
	identity := fmt.Sprintln(m.file.path, m.function, change)
	m.occurrences[identity]++
	hash := xxhash.Sum64String(fmt.Sprint(identity, m.occurrences[identity]))
	return "G" + fmt.Sprintf("%016x", hash)[:digits]
}

// text returns a range of the source as one line.
func (m *mutator) text(from, to token.Pos) string {
	return strings.Join(strings.Fields(m.file.source[m.positions.Offset(from):m.positions.Offset(to)]), " ")
}

package interrupt

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"hash/fnv"
	"strings"

	"holdfast/sim/patch"
)

// ErrSource is wrapped by the error that [File] returns if it cannot parse the source.
var ErrSource = errors.New("insert interrupts")

// Raft is the path of the Raft module, which is also instrumented.
const Raft = "github.com/hashicorp/raft"

// Folders returns the directories of the server packages that use locks or atomics.
func Folders() []string {
	return []string{
		"node/internal/replica", "internal/logs", "node/internal/watch", "httpd/etcdv3", "node/internal/members", "node/health",
		"node/internal/forward", "node/internal/guard", "node/internal/metric", "node/internal/timing",
		"node/internal/cluster", "node/internal/datadir", "node/internal/formation",
		"node/backup/tables", "node/keystore", "wal", "wal/durable",
		"transport", "transport/certs", "internal/fair", "transport/latency", "transport/link", "transport/peer", "transport/raftrpc",
		"httpd", "httpd/agent", "httpd/etcdv2",
		"node", "node/auth", "node/bootstrap", "node/gossip", "node/load", "node/backup/schedule",
	}
}

// File returns source with preemption points inserted, preserving line numbers. A point's ID depends only on its
// folder, its function and its position within that function, so editing one function does not renumber the points of
// others.
func File(folder, source string) (string, error) {
	files := token.NewFileSet()
	parsed, err := parser.ParseFile(files, folder, source, parser.SkipObjectResolution)
	if err != nil {
		return "", fmt.Errorf("%w: %w", ErrSource, err)
	}
	in := &inserter{files: files}
	for _, d := range parsed.Decls {
		if f, ok := d.(*ast.FuncDecl); ok && f.Body != nil {
			in.function = folder + source[in.offset(f.Pos()):in.offset(f.Body.Pos())]
			in.points = 0
			ast.Inspect(f.Body, in.visit)
		}
	}
	if len(in.insertions) == 0 {
		return source, nil
	}
	in.insert(parsed.Name.End(), `; import interrupts "runtime"`)
	return patch.Insert(source, in.insertions), nil
}

type inserter struct {
	files      *token.FileSet
	function   string
	points     int
	insertions []patch.Insertion
}

func (in *inserter) offset(at token.Pos) int { return in.files.Position(at).Offset }

func (in *inserter) insert(at token.Pos, text string) {
	in.insertions = append(in.insertions, patch.Insertion{Offset: in.offset(at), Text: text})
}

// add inserts a preemption point, surrounded by the given prefix and suffix.
func (in *inserter) add(at token.Pos, before, after string) {
	h := fnv.New32a()
	fmt.Fprint(h, in.function, in.points)
	in.points++
	in.insert(at, fmt.Sprintf("%sinterrupts.Interrupt(%d)%s", before, h.Sum32(), after))
}

func (in *inserter) visit(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.BlockStmt:
		in.list(n.List)
	case *ast.CaseClause:
		in.list(n.Body)
	case *ast.CommClause:
		in.list(n.Body)
	case *ast.IfStmt:
		if readsAtomic(n.Cond) || n.Init != nil && readsAtomic(n.Init) {
			in.add(n.Body.Lbrace+1, " ", "; ")
		}
	}
	return true
}

func (in *inserter) list(statements []ast.Stmt) {
	for _, s := range statements {
		switch s := s.(type) {
		case *ast.ExprStmt:
			if name := method(s.X); name == "Lock" || name == "RLock" {
				in.add(s.Pos(), "", "; ")
			} else if publishes(s.X) {
				in.add(s.End(), "; ", "")
			}
		case *ast.DeferStmt:
			if publishes(s.Call) {
				in.add(s.Pos(), "defer ", "; ") // deferred first, so that it runs after the original call
			}
		case *ast.AssignStmt:
			if readsAtomic(s) {
				in.add(s.End(), "; ", "")
			}
		}
	}
}

// publishes reports whether an expression releases a lock or writes an atomic.
func publishes(e ast.Expr) bool {
	switch method(e) {
	case "Unlock", "RUnlock", "Store", "Add", "Swap", "CompareAndSwap":
		return true
	}
	return false
}

// readsAtomic reports whether a condition or an assignment uses the value of an atomic.
func readsAtomic(code ast.Node) (reads bool) {
	ast.Inspect(code, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncLit: // function literals are instrumented separately
			return false
		case *ast.CallExpr:
			switch method(n) {
			case "Load", "Swap", "CompareAndSwap":
				reads = true
			case "Add": // match only ±1, to exclude time.Time.Add
				reads = reads || len(n.Args) == 1 && strings.TrimPrefix(types.ExprString(n.Args[0]), "-") == "1"
			}
		}
		return !reads
	})
	return reads
}

// method returns the name of the method that e calls, or "" if e is not a method call.
func method(e ast.Expr) string {
	if call, ok := e.(*ast.CallExpr); ok {
		if f, ok := call.Fun.(*ast.SelectorExpr); ok {
			return f.Sel.Name
		}
	}
	return ""
}

package interrupt

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"hash/fnv"
	"slices"
	"strings"

	"holdfast/sim/patch"
)

// ErrSource is wrapped by the error for a source file that cannot be parsed.
var ErrSource = errors.New("insert interrupts")

// Raft is the path of the Raft module, which is also instrumented.
const Raft = "github.com/hashicorp/raft"

// Folders returns the directories of the server packages that use locks or atomics.
func Folders() []string {
	return []string{
		"node/internal/replica", "internal/logs", "node/internal/watch", "httpd/etcdv3", "node/internal/members", "node/health",
		"node/internal/forward", "node/internal/guard", "node/internal/metric", "node/internal/timing",
		"node/internal/cluster", "node/internal/datadir", "node/internal/declared", "node/internal/formation",
		"node/backup/tables", "node/keystore", "wal", "wal/durable",
		"transport", "transport/certs", "internal/fair", "transport/latency", "transport/link", "transport/peer", "transport/raftrpc",
		"httpd", "httpd/agent", "httpd/etcdv2",
		"node", "node/auth", "node/bootstrap", "node/gossip", "node/load", "node/backup/schedule",
	}
}

// File returns source with preemption points inserted, preserving line numbers. A point's ID depends only on its
// folder, its function and its position within that function, so editing one function does not renumber the points of
// others.
func File(folder, source string) (string, error) { return (&inserter{}).file(folder, source) }

// ProgramFile is like [File], for programs other than Holdfast. It instruments the functions of sync/atomic, such
// as atomic.AddInt64, and function literals in package-level variables. It also adds points before atomic operations, and
// preempts long loops. In Holdfast, this would change the run of every known seed.
func ProgramFile(folder, source string) (string, error) {
	return (&inserter{extended: true}).file(folder, source)
}

// runtimeName is the name under which a file imports package runtime. It must not collide with a name in the program.
const runtimeName = "simulatedRuntime_"

type inserter struct {
	extended   bool // insert the additional points of ProgramFile
	files      *token.FileSet
	function   string
	points     int
	insertions []patch.Insertion
	iterate    string // the name of this file's iterateFunction
	loops      bool   // iterate is called
}

// iterateFunction is called once in 65,536 iterations of a file's loops. It preempts the loop, as the standard runtime
// would. It also reads the clock, because the host cannot collect garbage between host calls: an endless loop without
// them would freeze the whole host, including any watchdog.
const iterateFunction = `
var %[1]sCount uint16

func %[1]s() {
	simulatedTime_.Now()
	` + runtimeName + `.Preempt()
}
`

func (in *inserter) file(folder, source string) (string, error) {
	in.files = token.NewFileSet()
	parsed, err := parser.ParseFile(in.files, folder, source, parser.SkipObjectResolution)
	if err != nil {
		return "", fmt.Errorf("%w: %w", ErrSource, err)
	}
	in.iterate = fmt.Sprintf("simulatedIteration_%x", sha256.Sum224([]byte(source)))
	for _, d := range parsed.Decls {
		in.points = 0
		if f, ok := d.(*ast.FuncDecl); ok && f.Body != nil {
			in.function = folder + source[in.offset(f.Pos()):in.offset(f.Body.Pos())]
			ast.Inspect(f.Body, in.visit)
		} else if in.extended {
			in.function = folder + source[in.offset(d.Pos()):in.offset(d.End())]
			ast.Inspect(d, in.visit)
		}
	}
	if len(in.insertions) == 0 {
		return source, nil
	}
	in.insert(parsed.Name.End(), "; import "+runtimeName+` "runtime"`)
	if in.loops {
		in.insert(parsed.Name.End(), `; import simulatedTime_ "time"`)
		source += fmt.Sprintf(iterateFunction, in.iterate)
	}
	return patch.Insert(source, in.insertions), nil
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
	in.insert(at, fmt.Sprintf("%s%s.Interrupt(%d)%s", before, runtimeName, h.Sum32(), after))
}

func (in *inserter) visit(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.BlockStmt:
		in.list(n.List)
	case *ast.CaseClause:
		in.list(n.Body)
	case *ast.CommClause:
		in.list(n.Body)
	case *ast.ForStmt:
		in.loop(n.Body)
	case *ast.RangeStmt:
		in.loop(n.Body)
	case *ast.IfStmt:
		if in.startsWithAtomic(n) {
			in.add(n.Body.Lbrace+1, " ", "; ")
		}
	}
	return true
}

func (in *inserter) loop(body *ast.BlockStmt) {
	if in.extended {
		in.loops = true
		in.insert(body.Lbrace+1, fmt.Sprintf(" if %[1]sCount++; %[1]sCount == 0 { %[1]s() }; ", in.iterate))
	}
}

func (in *inserter) list(statements []ast.Stmt) {
	for _, s := range statements {
		if in.extended && in.startsWithAtomic(s) {
			in.add(s.Pos(), "", "; ")
		}
		switch s := s.(type) {
		case *ast.ExprStmt:
			if name := in.method(s.X); name == "Lock" || name == "RLock" {
				in.add(s.Pos(), "", "; ")
			} else if in.publishes(s.X) {
				if in.extended && name != "Unlock" && name != "RUnlock" {
					in.addBefore(s.X.(*ast.CallExpr))
				}
				in.add(s.End(), "; ", "")
			}
		case *ast.DeferStmt:
			if in.publishes(s.Call) {
				in.add(s.Pos(), "defer ", "; ") // deferred first, so that it runs after the original call
			}
		case *ast.AssignStmt:
			if in.readsAtomic(s) {
				in.add(s.End(), "; ", "")
			}
		}
	}
}

// startsWithAtomic reports whether a statement uses the value of an atomic before any of its nested statements run.
func (in *inserter) startsWithAtomic(s ast.Stmt) bool {
	switch s := s.(type) {
	case *ast.AssignStmt, *ast.DeclStmt, *ast.ReturnStmt:
		return in.readsAtomic(s)
	case *ast.IfStmt:
		return in.readsAtomic(s.Cond) || s.Init != nil && in.readsAtomic(s.Init)
	}
	return false
}

// addBefore inserts a point before a call. If the arguments read an atomic, as in n.Store(n.Load() + 1), the call is
// deferred, so that they are evaluated before the point. That needs a function literal, in which recover would not work.
func (in *inserter) addBefore(call *ast.CallExpr) {
	reads := slices.ContainsFunc(call.Args, func(arg ast.Expr) bool { return in.readsAtomic(arg) })
	if !reads || strings.Contains(types.ExprString(call), "recover()") {
		in.add(call.Pos(), "", "; ")
		return
	}
	in.insert(call.Pos(), "func() { defer ")
	in.add(call.End(), "; ", " }()")
}

// publishes reports whether an expression releases a lock or writes an atomic.
func (in *inserter) publishes(e ast.Expr) bool {
	switch in.method(e) {
	case "Unlock", "RUnlock", "Store", "Add", "Swap", "CompareAndSwap":
		return true
	}
	return false
}

// readsAtomic reports whether a condition or an assignment uses the value of an atomic.
func (in *inserter) readsAtomic(code ast.Node) (reads bool) {
	ast.Inspect(code, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncLit: // function literals are instrumented separately
			return false
		case *ast.CallExpr:
			switch in.method(n) {
			case "Load", "Swap", "CompareAndSwap":
				reads = true
			case "Add": // File matches only ±1, to exclude time.Time.Add
				reads = reads || len(n.Args) == 1 && (in.extended || strings.TrimPrefix(types.ExprString(n.Args[0]), "-") == "1")
			}
		}
		return !reads
	})
	return reads
}

// method returns the name of the method that e calls, or "" if e is not a method call. For a function of sync/atomic, it
// returns a method that reads and writes in the same way.
func (in *inserter) method(e ast.Expr) string {
	call, ok := e.(*ast.CallExpr)
	if !ok {
		return ""
	}
	switch f, ok := call.Fun.(*ast.SelectorExpr); {
	case !ok:
		return ""
	case !in.extended || types.ExprString(f.X) != "atomic":
		return f.Sel.Name
	case strings.HasPrefix(f.Sel.Name, "Load"):
		return "Load"
	case strings.HasPrefix(f.Sel.Name, "Store"):
		return "Store"
	}
	return "Swap"
}

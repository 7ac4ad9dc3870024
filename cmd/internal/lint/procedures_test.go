//go:build lint

package lint

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"mvdan.cc/sh/v3/syntax"
)

var (
	shellBlock = regexp.MustCompile("(?ms)^ *```(?:sh|bash|shell)\n(.*?)^ *```")
	// destructive matches the commands that delete or replace data, or stop a member.
	destructive = regexp.MustCompile(`(^| )(rm|mv|cp|ln -sf|userdel|git restore|etcd[cu]tl snapshot restore` +
		`|systemctl (stop|restart|reload|disable)|kubectl (delete|replace)|helm (upgrade|rollback|uninstall)` +
		`|holdfast( \S+)*? (del|import|revert|recover|restore|remove|leave|passwd|rotate|auth enable|secrets set))( |$)`)
	infallible = regexp.MustCompile(`^(echo|set|umask|unset)( |$)`)
	errexit    = regexp.MustCompile(`^set -\w*e`)
	leaves     = regexp.MustCompile(`\b(exit|break|return)\b`)
)

// checkProcedures finds commands in a page's shell blocks that destroy or replace something even if an earlier command of
// the block has failed. A shell runs all lines that are pasted into it.
func checkProcedures(name, markdown string) (problems []string) {
	for _, match := range shellBlock.FindAllStringSubmatchIndex(markdown, -1) {
		offset := strings.Count(markdown[:match[2]], "\n")
		p := procedure{source: markdown[match[2]:match[3]]}
		file, err := syntax.NewParser().Parse(strings.NewReader(p.source), "")
		if err != nil {
			problems = append(problems, fmt.Sprintf("%s:%d: invalid shell block: %v", name, offset, err))
			continue
		}
		p.list(file.Stmts, false /* afterFailure */)
		for _, command := range p.unguarded {
			problems = append(problems, fmt.Sprintf("%s:%d: %q runs even if an earlier command has failed; join them with &&",
				name, offset+int(command.Pos().Line()), p.text(command)))
		}
	}
	return problems
}

// procedure is a shell block that is being checked.
type procedure struct {
	source    string
	errexit   bool // whether "set -e" is in effect
	unguarded []syntax.Node
}

func (p *procedure) text(node syntax.Node) string {
	return strings.Join(strings.Fields(p.source[node.Pos().Offset():node.End().Offset()]), " ")
}

// list checks consecutive statements. afterFailure means that they can run although an earlier command has failed. The
// result is true if their exit status can hide a failure.
func (p *procedure) list(statements []*syntax.Stmt, afterFailure bool) (hides bool) {
	for i, s := range statements {
		hides = p.statement(s, afterFailure || hides) || hides || i < len(statements)-1 && p.continuesAfterFailure(s)
	}
	return hides
}

// statement is like list, for a single statement.
func (p *procedure) statement(s *syntax.Stmt, afterFailure bool) (hides bool) {
	switch c := s.Cmd.(type) {
	case *syntax.CallExpr:
		text := p.text(c)
		p.errexit = p.errexit || errexit.MatchString(text)
		if afterFailure && destructive.MatchString(text) && !strings.Contains(text, "--dry-run") {
			p.unguarded = append(p.unguarded, c)
		}
	case *syntax.BinaryCmd:
		hides = p.statement(c.X, afterFailure)
		return p.statement(c.Y, afterFailure || hides || c.Op == syntax.OrStmt) || hides
	case *syntax.Block:
		return p.list(c.Stmts, afterFailure)
	case *syntax.Subshell:
		defer func(outer bool) { p.errexit = outer }(p.errexit)
		return p.list(c.Stmts, afterFailure)
	case *syntax.IfClause:
		for ; c != nil; c = c.Else {
			hides = p.list(c.Then, afterFailure) || hides
		}
	case *syntax.WhileClause:
		return p.list(c.Do, afterFailure)
	case *syntax.ForClause:
		// Each iteration has its own target, but the loop's status is that of the last one, or of "break".
		last := c.Do[len(c.Do)-1]
		return p.list(c.Do, afterFailure) || p.continuesAfterFailure(last) || strings.HasSuffix(p.text(last.Cmd), "break")
	}
	return hides
}

// continuesAfterFailure reports whether s can fail, and the shell would then run the next statement.
func (p *procedure) continuesAfterFailure(s *syntax.Stmt) bool {
	switch c := s.Cmd.(type) {
	case *syntax.DeclClause, *syntax.FuncDecl:
		return false
	case *syntax.CallExpr:
		text := p.text(c)
		if infallible.MatchString(text) && len(s.Redirs) == 0 || len(c.Args) == 0 && !strings.Contains(text, "$(") {
			return false
		}
	case *syntax.BinaryCmd:
		if c.Op != syntax.Pipe { // "set -e" does not apply before && and ||
			return c.Op != syntax.OrStmt || !leaves.MatchString(p.text(c.Y))
		}
	}
	return !p.errexit
}

func TestLintDetectsDestructiveStepsAfterFailures(t *testing.T) {
	check := func(block string) []string { return checkProcedures("a.md", "# A\n```sh\n"+block+"\n```\n") }
	assert.Equal(t, []string{`a.md:4: "mv member old" runs even if an earlier command has failed; join them with &&`},
		check("etcdutl snapshot restore backup.db\nmv member old"))
	for _, block := range []string{
		"save && verify\nrm -r data",
		"save || rm -r data",
		"cd dir; ssh host sudo mv a b",
		"DIR=$(mktemp -d)\nrm -r $DIR/",
		"(save; verify) && kubectl delete pvc data",
		"(set -e; save)\nholdfast --username root member remove n3",
		"set -e\nsave && verify\nrm -r data",
		"for i in 1 2; do stop $i; mv $i old; done",
		"for i in 1 2; do save $i; done && rm -r data",
		"for i in 1 2; do save $i || break; done && rm -r data",
		"passwd\nkubectl create --dry-run=client |\n  kubectl replace -f -",
		"echo 'unfinished",
	} {
		assert.Len(t, check(block), 1, block)
	}
	for _, block := range []string{
		"rm -r data\nls",
		"DATA=/data\nexport A=b\nsave &&   # comment\n  mv $DATA old",
		"set -e\nsave | verify\nrm -r data",
		"(umask 077; save >file) && rm -r data",
		"save || exit 1\nrm -r data",
		"if save; then rm -r data; fi",
		"for i in 1 2; do stop $i && mv $i old; done",
		"(for i in 1 2; do save $i || exit; done) && rm -r data",
		"holdfast backup list\nholdfast backup restore --dry-run",
	} {
		assert.Empty(t, check(block), block)
	}
}

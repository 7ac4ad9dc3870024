package daemoncmd

import (
	"slices"
	"strings"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/internal/program"
	"holdfast/node/keystore"
)

// secretFlags lists the flags that may reference secrets. Other flags' values are logged or sent to other members.
var secretFlags = []string{"encrypt"}

// secretOptions parses --secrets-key-file and collects the references to secrets in other flags.
func (p *optionParser) secretOptions(o *Options) {
	const flag = "secrets-key-file"
	o.SecretsKeyFile = p.optional(flag)
	if o.SecretsKeyFile != "" {
		if err := keystore.CheckKeyFile(o.SecretsKeyFile); err != nil {
			p.fail(flag, "invalid key file", err.Error())
		}
	}
	for _, f := range p.cmd.Flags {
		name := f.Names()[0]
		if !strings.Contains(cmdline.FormatValue(f.Get()), keystore.ReferenceStart) {
			continue
		}
		if slices.Contains(secretFlags, name) {
			o.SecretReferences = append(o.SecretReferences, p.cmd.String(name))
		} else {
			p.fail(name, "cannot reference a secret, because this flag's value appears in logs", "use a literal value")
		}
	}
}

// expandSecrets expands secret references in a flag that is needed before the member starts. At that point, secrets can
// only be read from the environment.
func (p *optionParser) expandSecrets(text string) string {
	value, err := keystore.New("").Expand(text)
	if err != nil && p.err == nil {
		p.err = &program.UsageError{Text: program.CommandName(p.cmd) + ": --encrypt: " + err.Error()}
	}
	return value
}

package daemoncmd

import (
	"os"
	"slices"
	"strings"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/internal/program"
	"holdfast/node"
)

// This file keeps a member from starting with less protection than etcd would have with the same settings.

var (
	// topLevelSecurityFlags lists the security settings that etcd reads at the top level of its file.
	topLevelSecurityFlags = strings.Fields(
		`cipher-suites tls-min-version tls-max-version host-whitelist cors auth-token auth-token-ttl bcrypt-cost`)
	// securityFlags lists the flags that determine who can connect, and how connections are protected.
	securityFlags = slices.Concat(topLevelSecurityFlags, program.FlagNames(peerTLSFlags(flagBuilder{})), strings.Fields(
		`cert-file key-file trusted-ca-file client-cert-auth client-crl-file client-cert-allowed-hostname auto-tls
		encrypt initial-root-password-file users-file join-credential-file`))
	// allowLists lists the settings that restrict the names in certificates.
	allowLists = strings.Fields(
		`client-cert-allowed-cn client-cert-allowed-hostname peer-cert-allowed-cn peer-cert-allowed-hostname`)
)

// etcdApplies reports whether etcd reads a key that sets flag. section is empty for a key at the top level, where only
// security settings are told apart.
func etcdApplies(section, key, flag string) bool {
	if section != "" {
		return slices.Contains(cmdline.EtcdSecurityKeys[section], key)
	}
	return !slices.Contains(securityFlags, flag) || key == flag && slices.Contains(topLevelSecurityFlags, flag)
}

// isOff reports whether s is a security setting with a value that adds no protection.
func (r *settingsReader) isOff(s setting) bool {
	if !slices.Contains(securityFlags, s.flag()) {
		return false
	}
	if _, isBoolean := r.valueOf(s.flag()).(bool); isBoolean {
		return isFalse(s.value)
	}
	return s.value == "" || s.flag() == "tls-min-version" && s.value == "TLS1.2"
}

// isFalse reports whether text is a boolean, and false.
func isFalse(text string) bool {
	isTrue, err := cmdline.ParseBool(text, false)
	return err == nil && !isTrue
}

// checkEtcdSecurity reports a security setting of etcd's file whose effect differs from etcd's. It must be called
// before the file is applied.
func (r *settingsReader) checkEtcdSecurity(s fileSetting) {
	flag := s.flag()
	if r.valueOf(flag) == nil || r.isOff(s.setting) {
		return
	}
	isOverridden := cmdline.HasFlag(r.cmd, flag) || r.cmd.IsSet(flag)
	switch {
	case s.etcdIgnores && !isOverridden && slices.Contains(securityFlags, flag):
		r.note("%s: %s is in effect, although etcd ignores it; to match etcd, remove the key", s.where, s.key)
	case !s.etcdIgnores && isOverridden && dropsProtection(flag, s.value, r.cmd.Value(flag)):
		// etcd ignores all flags if it has a file, so a stale flag does no harm there.
		r.problem("%s: --%s or %s would override %s, which etcd applies regardless of its flags; remove one of them",
			s.where, flag, flagVariable(flag), s.key)
	}
}

// dropsProtection reports whether a protection is lost if override replaces a flag's value in the file.
func dropsProtection(flag, inFile string, override any) bool {
	if isOn, isBoolean := override.(bool); isBoolean {
		return !isOn && slices.Contains(securityFlags, flag)
	}
	before, after := cmdline.SplitList(inFile), cmdline.SplitList(cmdline.FormatValue(override))
	if !strings.HasPrefix(flag, "listen-") {
		return slices.Contains(securityFlags, flag) && !slices.Equal(before, after)
	}
	hasPlaintext := func(urls []string) bool {
		return slices.ContainsFunc(urls, func(u string) bool { return !IsHTTPS(u) })
	}
	return hasPlaintext(after) && !hasPlaintext(before) || isExposed(after) && !isExposed(before)
}

// checkBitnamiPassword rejects the variables with which Bitnami's image of etcd enables authentication. Ignoring them
// would create an open cluster. They have no effect on a member that has data.
func (p *optionParser) checkBitnamiPassword(o *Options) {
	if p.err != nil || o.InitialRootPassword != "" || o.UsersFile != "" || o.Mode == node.ModeClient || o.hasMember() {
		return
	}
	const flag = "initial-root-password-file"
	for _, variable := range []string{"ETCD_ROOT_PASSWORD", "ETCD_ROOT_PASSWORD_FILE"} {
		if os.Getenv(variable) != "" {
			p.err = &program.UsageError{Text: program.CommandName(p.cmd) + ": " + variable +
				" is a setting of Bitnami's image, and ignoring it would create a cluster without authentication; " +
				"set --" + flag + " or " + flagVariable(flag) + " to a file that contains the password"}
			return
		}
	}
}

{{- /* Rejects the values that would make the users file invalid, which the members would only report. It renders nothing. */}}
{{- $auth := .Values.auth }}

{{- if and (not $auth.enabled) (or $auth.users $auth.roles) }}
  {{- fail "auth.users and auth.roles require auth.enabled" }}
{{- end }}

{{- range $list, $entries := dict "auth.users" $auth.users "auth.roles" $auth.roles }}
  {{- $names := list }}
  {{- range $entries }}
    {{- if or (has .name (list "" "." "..")) (contains "/" .name) (gt (len .name) 256) }}
      {{- fail (printf `%s: invalid name %q; a name has 1 to 256 bytes, contains no "/", and is not "." or ".."` $list .name) }}
    {{- end }}
    {{- if eq .name "root" }}
      {{- fail (printf `%s cannot declare "root", which is built in; root's password is root-password in the Secret %s` $list (include "holdfast.secret" $)) }}
    {{- end }}
    {{- if has .name $names }}
      {{- fail (printf "%s declares %q twice" $list .name) }}
    {{- end }}
    {{- $names = append $names .name }}
    {{- if and .absent (gt (len .) 2) }}
      {{- fail (printf "%s: %q is absent, so it can have only a name; remove its other keys" $list .name) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- $roles := list "root" }}
{{- range $role := $auth.roles }}
  {{- if not .absent }}
    {{- $roles = append $roles .name }}
  {{- end }}
  {{- range .permissions }}
    {{- if ne (pick . "key" "prefix" "v2Path" | len) 1 }}
      {{- fail (printf "auth.roles: each permission of %q needs exactly one of key, prefix and v2Path" $role.name) }}
    {{- end }}
    {{- if and .rangeEnd (not .key) }}
      {{- fail (printf "auth.roles: a permission of %q has a rangeEnd, which requires a key" $role.name) }}
    {{- end }}
    {{- if and .rangeEnd (ne .rangeEnd "\x00") (le .rangeEnd .key) }}
      {{- fail (printf "auth.roles: the range from %q to %q of %q is empty; rangeEnd must sort after key" .key .rangeEnd $role.name) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- range $user := $auth.users }}
  {{- if ne (list .existingSecret .noPassword .absent | compact | len) 1 }}
    {{- fail (printf "auth.users: %q needs exactly one of existingSecret, noPassword and absent" .name) }}
  {{- end }}
  {{- if and .existingSecretPasswordKey (not .existingSecret) }}
    {{- fail (printf "auth.users: existingSecretPasswordKey of %q requires existingSecret" .name) }}
  {{- end }}
  {{- range .roles }}
    {{- if not (has . $roles) }}
      {{- fail (printf "auth.users: %q has the role %q, which auth.roles does not declare, or declares as absent" $user.name .) }}
    {{- end }}
  {{- end }}
  {{- if and .noPassword (not $.Values.tls.clientCertAuth) }}
    {{- fail (printf "auth.users: %q has noPassword, which requires tls.clientCertAuth" .name) }}
  {{- end }}
{{- end }}

{{- /* Helm deletes this text from its output, which could turn a prefix into one that covers all keys. */}}
{{- if contains (toJson "<no value>" | trimAll `"`) (toJson $auth) }}
  {{- fail "auth contains the text that a template prints for a missing value; check the tool that generates your values" }}
{{- end }}

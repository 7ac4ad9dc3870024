{{/* The file for --users-file. Names and keys can be any text, and "quote" escapes it in a form that YAML accepts. */}}
{{- define "holdfast.usersFile" -}}
users:
  - name: root
    password-file: /keys/root-password
  {{- range .Values.auth.users }}
  - name: {{ quote .name }}
    {{- if .absent }}
    absent: true
    {{- else if .noPassword }}
    no-password: true
    {{- else }}
    password-file: {{ include "holdfast.passwordFile" (dict "root" $ "user" .) | quote }}
    {{- end }}
    {{- with .roles }}
    roles:
      {{- range . }}
      - {{ quote . }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- with .Values.auth.roles }}
roles:
  {{- range . }}
  - name: {{ quote .name }}
    {{- if .absent }}
    absent: true
    {{- end }}
    {{- with .permissions }}
    permissions:
      {{- range $permission := . }}
      - access: {{ .access }}
        {{- range $value, $field := dict "key" "key" "rangeEnd" "range-end" "prefix" "prefix" "v2Path" "v2-path" }}
        {{- if hasKey $permission $value }}
        {{ $field }}: {{ get $permission $value | quote }}
        {{- end }}
        {{- end }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}

{{/* The path of a password. Its argument has the root context and the user. The release's own Secret is already mounted. */}}
{{- define "holdfast.passwordFile" -}}
{{- $key := .user.existingSecretPasswordKey | default "password" }}
{{- if eq .user.existingSecret (include "holdfast.secret" .root) -}}
/keys/{{ $key }}
{{- else -}}
/users/secrets/{{ .user.existingSecret }}/{{ $key }}
{{- end }}
{{- end }}

{{/* The fields of the projected volume at /users. The passwords are sorted, so that reordering the users restarts no pod. */}}
{{- define "holdfast.usersVolume" -}}
{{- $paths := list }}
{{- range .Values.auth.users }}
  {{- if .existingSecret }}
    {{- $paths = append $paths (include "holdfast.passwordFile" (dict "root" $ "user" .)) }}
  {{- end }}
{{- end -}}
defaultMode: 0440
sources:
  - configMap:
      name: {{ include "holdfast.name" . }}
      items: [{key: users.yaml, path: users.yaml}]
  {{- range $paths | uniq | sortAlpha }}
  {{- if hasPrefix "/users/" . }}
  - secret:
      name: {{ dir . | base | quote }}
      items: [{key: {{ base . | quote }}, path: {{ trimPrefix "/users/" . | quote }}}]
      optional: true # an application's missing Secret must not stop a member
  {{- end }}
  {{- end }}
{{- end }}

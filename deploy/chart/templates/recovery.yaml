{{- /* While restore.lineage or recoverFrom is set, a Job takes the place of each member. */}}

{{- /* The spec of one Job. Its argument has the root context, and the name of the member's pod. */}}
{{- define "holdfast.job" -}}
{{- $root := .root }}
{{- $values := $root.Values }}
# The first attempts fail if the member has not stopped yet. Failed pods are kept for their logs.
backoffLimit: 4
template:
  metadata:
    labels: {{ merge (include "holdfast.labels" $root | fromYaml) (dict "app.kubernetes.io/component" "recovery") $values.podLabels | toJson }}
    {{- with $values.podAnnotations }}
    annotations: {{ toJson . }}
    {{- end }}
  spec:
    restartPolicy: Never
    {{- include "holdfast.pod" $root | nindent 4 }}
      - name: data
        persistentVolumeClaim: {claimName: data-{{ .pod }}}
    {{- if $values.restore.lineage }}
    initContainers:
      - name: rebuild
        args:
          - snapshot
          - save
          - {{ printf "--from=%s" $values.backup.location | quote }}
          - --lineage={{ $values.restore.lineage }}
          {{- with $values.restore.at }}
          - {{ printf "--at=%s" . | quote }}
          {{- end }}
          - /tmp/store.snap
        env: {{- include "holdfast.env" $root | nindent 10 }}
        {{- include "holdfast.container" $root | nindent 8 }}
    {{- end }}
    containers:
      - name: holdfast
        args:
          {{- if $values.restore.lineage }}
          {{- $members := list }}
          {{- range until (int $values.replicaCount) }}
            {{- $pod := printf "%s-%d" (include "holdfast.name" $root) . }}
            {{- $members = append $members (printf "%s=http://%s.%s:2380" $pod $pod (include "holdfast.domain" $root)) }}
          {{- end }}
          - snapshot
          - restore
          - --data-dir=/data/holdfast
          - --name={{ .pod }}
          - --initial-cluster={{ join "," $members }}
          - /tmp/store.snap
          {{- else }}
          - recover
          - --data-dir=/data/holdfast
          - --yes
          {{- if ne .pod $values.recoverFrom }}
          - --set-aside
          {{- end }}
        env: {{- include "holdfast.env" $root | nindent 10 }}
          {{- end }}
        {{- include "holdfast.container" $root | nindent 8 }}
{{- end }}

{{- if or .Values.restore.lineage .Values.recoverFrom }}
{{- range until (int .Values.replicaCount) }}
{{- $pod := printf "%s-%d" (include "holdfast.name" $) . }}
{{- $spec := include "holdfast.job" (dict "root" $ "pod" $pod) }}
{{- $action := $.Values.restore.lineage | empty | ternary (eq $pod $.Values.recoverFrom | ternary "recover" "set-aside") "restore" }}
---
apiVersion: batch/v1
kind: Job
metadata:
  # A Job cannot be changed, and one that remains from a failed upgrade would not run again.
  name: {{ $pod }}-{{ $action }}-{{ print $.Release.Revision $spec | sha256sum | trunc 6 }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "holdfast.labels" $ | nindent 4 }}
spec: {{- $spec | trim | nindent 2 }}
{{- end }}
{{- end }}

{{- /* While restore.lineage or recoverFrom is set, a Job takes the place of each member. A rollback or an old commit runs the Jobs
again, so every command is bound to the lineage that it replaces. */}}

{{- define "holdfast.jobContainerFields" -}}
{{ include "holdfast.containerFields" . }}
env: {{- include "holdfast.env" . | nindent 2 }}
volumeMounts: {{- include "holdfast.volumeMounts" . | nindent 2 }}
{{- end }}

{{- /* The spec of one Job. Its argument has the root context, and the name of the member's pod. */}}
{{- define "holdfast.job" -}}
{{- $root := .root }}
{{- $values := $root.Values }}
{{- $ifLineage := printf "--if-lineage=%v" ($values.recoverLineage | default $values.restore.lineage) }}
# The first attempts fail if the member has not stopped yet. Failed pods are kept for their logs.
backoffLimit: 4
# Exit code 4 is not retried. A later attempt would proceed if the backup had become unreachable.
podFailurePolicy:
  rules:
    - {action: FailJob, onExitCodes: {operator: In, values: [4]}}
template:
  metadata: {{- include "holdfast.podMetadata" (dict "root" $root "component" "recovery") | nindent 4 }}
  spec:
    restartPolicy: Never
    {{- include "holdfast.podFields" $root | nindent 4 }}
    {{- with ($values.affinity).nodeAffinity }}
    affinity: {nodeAffinity: {{ toJson . }}}
    {{- end }}
    volumes:
      - name: data
        persistentVolumeClaim: {claimName: data-{{ .pod }}}
      {{- include "holdfast.volumes" $root | nindent 6 }}
    {{- if or $values.initContainers $values.restore.lineage }}
    initContainers:
      {{- range $values.initContainers }}
      - {{ toJson . }}
      {{- end }}
      {{- if $values.restore.lineage }}
      - name: rebuild
        {{- include "holdfast.jobContainerFields" $root | nindent 8 }}
        args:
          - snapshot
          - save
          - {{ printf "--from=%s" $values.backup.location | quote }}
          - --lineage={{ $values.restore.lineage }}
          {{- with $values.restore.at }}
          - {{ printf "--at=%s" . | quote }}
          {{- end }}
          - --data-dir=/data/holdfast
          - {{ $ifLineage }}
          - /tmp/store.snap
      {{- end }}
    {{- end }}
    containers:
      - name: holdfast
        {{- include "holdfast.jobContainerFields" $root | nindent 8 }}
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
          - {{ $ifLineage }}
          {{- if $values.recoverLineage }}
          - --set-aside
          {{- end }}
          - /tmp/store.snap
          {{- else }}
          - recover
          - --data-dir=/data/holdfast
          - --yes
          - {{ $ifLineage }}
          {{- if ne .pod $values.recoverFrom }}
          - --set-aside
          {{- else if ne $values.backup.location "none" }}
          - {{ printf "--snapshot-location=%s" $values.backup.location | quote }}
          {{- if $values.recoverIgnoreBackup }}
          - --ignore-backup
          {{- end }}
          {{- end }}
          {{- end }}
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
  # A Job cannot be changed, and one that remains would not run again. Under Argo CD, the revision is always 1.
  name: {{ $pod }}-{{ $action }}-{{ list $.Release.Revision $.Values.recoverFrom $.Values.recoverIgnoreBackup $spec | toJson | sha256sum | trunc 6 }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{ include "holdfast.labels" $ }}
  {{- if eq $action "recover" }}
  annotations: {holdfast/recovered-pod: {{ $pod }}, holdfast/recovered-lineage: {{ toString $.Values.recoverLineage | trunc 8 | quote }}}
  {{- end }}
spec: {{- $spec | trim | nindent 2 }}
{{- end }}
{{- end }}

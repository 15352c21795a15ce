{{/* Whether this chart is a dependency of another. */}}
{{- define "quorate.isSubchart" -}}
{{ if contains "/charts/" .Template.BasePath }}true{{ end }}
{{- end }}

{{/*
Queries Kubernetes once, and stores in .quorate:
  isOnline  false in `helm template`, where every lookup is empty
  sets      the StatefulSets of members that this release has
  name      name of all objects. A subchart installed under the bare release name keeps that name, and its volumes
  live      the StatefulSet of that name, or an empty dict
*/}}
{{- define "quorate.survey" -}}
{{- if not (hasKey . "quorate") }}
{{- $all := lookup "apps/v1" "StatefulSet" .Release.Namespace "" }}
{{- $isSubchart := include "quorate.isSubchart" . }}
{{- $name := $isSubchart | empty | ternary .Release.Name (printf "%s-%s" .Release.Name (.Chart.Name | lower | replace "_" "-")) }}
{{- $sets := list }}
{{- range $all.items }}
{{- $annotations := .metadata.annotations | default dict }}
{{- $isOfRelease := eq (get $annotations "meta.helm.sh/release-name") $.Release.Name }}
{{- $isOfChart := has (get $annotations "quorate/chart") (list "" $.Chart.Name) }}
{{- if and $isOfRelease $isOfChart (include "quorate.flagOf" (list . "quorate-expect")) }}
{{- $sets = append $sets . }}
{{- if eq .metadata.name $.Release.Name }}{{ $name = .metadata.name }}{{ end }}
{{- end }}
{{- end }}
{{- $name = .Values.fullnameOverride | default $name }}
{{- $live := dict }}
{{- range $all.items }}{{ if eq .metadata.name $name }}{{ $live = . }}{{ end }}{{ end }}
{{- $_ := set . "quorate" (dict "isOnline" (not (empty $all)) "sets" $sets "name" $name "live" $live) }}
{{- end }}
{{- end }}

{{/* Value of a flag in the members' command, empty without it: (list STATEFULSET FLAG) */}}
{{- define "quorate.flagOf" -}}
{{- $prefix := printf "--%s=" (index . 1) }}
{{- range ((((index . 0).spec).template).spec).containers }}
{{- range .command }}{{ if hasPrefix $prefix . }}{{ trimPrefix $prefix . }}{{ end }}{{ end }}
{{- end }}
{{- end }}

{{- define "quorate.name" -}}
{{ include "quorate.survey" . }}{{ .quorate.name }}
{{- end }}

{{/* Pods of other charts may have this label too. A StatefulSet never changes its selector, and takes only pods of its name. */}}
{{- define "quorate.nameLabel" -}}
app.kubernetes.io/name: {{ include "quorate.name" . }}
{{- end }}

{{/* Labels of all objects. The Services, the disruption budget and the network policy select the members by both. */}}
{{- define "quorate.labels" -}}
{{ include "quorate.nameLabel" . }}
quorate/cluster: {{ include "quorate.name" . }}
{{- end }}

{{/* Name of a member's claim that exists already, if any does. */}}
{{- define "quorate.existingClaim" -}}
{{- $claim := "" }}
{{- range until 7 }}
{{- with lookup "v1" "PersistentVolumeClaim" $.Release.Namespace (printf "data-%s-%d" (include "quorate.name" $) .) }}{{ $claim = .metadata.name }}{{ end }}
{{- end }}
{{- $claim }}
{{- end }}

{{/* Class of the claims: empty for the cluster's default, and - for none. A global class does not change a StatefulSet. */}}
{{- define "quorate.storageClass" -}}
{{- include "quorate.survey" . }}
{{- $global := (.Values.global).defaultStorageClass | default "" }}
{{- if and .quorate.live (ne $global (include "quorate.liveStorageClass" .)) }}
{{- $global = $global | empty | ternary "" (include "quorate.liveStorageClass" .) }}
{{- end }}
{{- .Values.persistence.storageClass | default $global }}
{{- end }}

{{- define "quorate.liveStorageClass" -}}
{{- with (.quorate.live.spec.volumeClaimTemplates | default (list dict) | first).spec }}
{{- if hasKey . "storageClassName" }}{{ .storageClassName | default "-" }}{{ end }}
{{- end }}
{{- end }}

{{/*
Metadata of a secret that data depends on: (list . NAME). A hook creates it, so that no revision of the release holds
it, and neither an upgrade nor a rollback changes or deletes it. Argo CD would run a hook at each sync.
*/}}
{{- define "quorate.secretMetadata" -}}
name: {{ index . 1 }}
labels: {{- include "quorate.labels" (index . 0) | nindent 2 }}
annotations:
  helm.sh/resource-policy: keep
  {{- if (index . 0).quorate.isOnline }}
  helm.sh/hook: pre-install,pre-upgrade
  {{- end }}
{{- end }}

{{/* Not empty if the upgrade checks are on. */}}
{{- define "quorate.hasChecks" -}}
{{ if dig "upgradeChecks" true (merge dict .Values) }}true{{ end }}
{{- end }}

{{/* Number of members that the data has. A stopped cluster keeps them. Empty if an earlier chart has stopped it. */}}
{{- define "quorate.members" -}}
{{- include "quorate.survey" . }}
{{- if .Values.forceNewClusterFrom }}1
{{- else }}{{ int .Values.replicaCount | default (.quorate.live.spec).replicas | default (get ((.quorate.live.metadata).annotations | default dict) "quorate/members") }}
{{- end }}
{{- end }}

{{- define "quorate.image" -}}
{{- with (.Values.global).imageRegistry | default .Values.image.registry }}{{ . }}/{{ end }}
{{- with .Values.image }}{{ .repository }}{{ if .digest }}@{{ .digest }}{{ else }}:{{ .tag | default $.Chart.AppVersion }}{{ end }}{{ end }}
{{- end }}

{{/*
Address of a member on a port: (list . PORT-VALUES MEMBER PORT). It uses the full name, because a name server
returns NXDOMAIN only for its own domain: an absent member must not look like a failed lookup.
*/}}
{{- define "quorate.url" -}}
{{- $root := index . 0 -}}
http{{ if (index . 1).secureTransport }}s{{ end }}://{{ index . 2 }}.{{ include "quorate.name" $root }}.$(POD_NAMESPACE).svc.{{ $root.Values.clusterDomain }}:{{ index . 3 }}
{{- end }}

{{/* Secret with the certificate that members present on a port: (list . PORT-VALUES) */}}
{{- define "quorate.certificateSecret" -}}
{{ (index . 1).existingSecret | default (printf "%s-tls" (include "quorate.name" (index . 0))) }}
{{- end }}

{{/* Whether a port has TLS and no secret is given. */}}
{{- define "quorate.needsCertificates" -}}
{{- range list .Values.auth.client .Values.auth.peer }}{{ if and .secureTransport (not .existingSecret) }}true{{ end }}{{ end }}
{{- end }}

{{/* Names in the members' certificate. */}}
{{- define "quorate.certificateNames" -}}
{{- $name := include "quorate.name" . -}}
{{- $names := list "localhost" -}}
{{- range list (printf "*.%s" $name) $name (printf "%s-client" $name) }}
{{- $inNamespace := printf "%s.%s" . $.Release.Namespace }}
{{- $names = concat $names (list $inNamespace (printf "%s.svc" $inNamespace) (printf "%s.svc.%s" $inNamespace $.Values.clusterDomain)) }}
{{- end }}
{{- concat $names (list $name (printf "%s-client" $name)) | toJson }}
{{- end }}

{{- define "quorate.passwordSecret" -}}
{{ .Values.auth.rbac.existingSecret | default (include "quorate.name" .) }}
{{- end }}

{{/* Variables with the user for the program's commands. */}}
{{- define "quorate.userVariables" -}}
{{- if .Values.auth.rbac.create }}
- { name: ETCDCTL_USER, value: root }
- name: ETCDCTL_PASSWORD
  valueFrom:
    secretKeyRef: { name: {{ include "quorate.passwordSecret" . }}, key: {{ .Values.auth.rbac.existingSecretPasswordKey }} }
{{- end }}
{{- end }}

{{/* Variables for the bucket, from values like those of `backup`. */}}
{{- define "quorate.bucketVariables" -}}
{{- with .existingSecret }}
envFrom:
  - secretRef: { name: {{ . }} }
{{- end }}
{{- end }}

{{/* Secret and CA with which members reach buckets, as JSON. A process has one set of them, for restores and the witness. */}}
{{- define "quorate.memberBucket" -}}
{{- $backup := include "quorate.restoreFrom" . | empty | ternary dict .Values.backup }}
{{- $witness := (.Values.witness).url | empty | ternary dict .Values.witness }}
{{- $secrets := list $backup.existingSecret $witness.existingSecret | compact | uniq }}
{{- $cas := list ($backup.ca).existingSecret ($witness.ca).existingSecret | compact | uniq }}
{{- if or (rest $secrets) (rest $cas) }}
{{- fail "members use the same credentials and CA for restores and the witness: name the secrets of backup under witness too, or set restore.enabled=false" }}
{{- end }}
{{- dict "existingSecret" (first $secrets) "ca" (($backup.ca).existingSecret | empty | ternary $witness.ca $backup.ca) | toJson }}
{{- end }}

{{- define "quorate.restoreFrom" -}}
{{- with .Values.restore }}{{ if .enabled }}{{ .from | default $.Values.backup.to }}{{ end }}{{ end }}
{{- end }}

{{/* ID of the restore to restore.toTime. Members record it in the archive, so another release's archive gets no default. */}}
{{- define "quorate.restoreId" -}}
{{- $isOwn := eq (include "quorate.restoreFrom" . | trimSuffix "/") (.Values.backup.to | default "" | trimSuffix "/") }}
{{- .Values.restore.id | default (ternary (trunc 100 .Values.restore.toTime) "" $isOwn) }}
{{- end }}

{{/* ID of the order to force a new cluster. Revisions start again after `helm uninstall`, but the StatefulSet is new then. */}}
{{- define "quorate.forceId" -}}
{{- include "quorate.survey" . }}
{{- .Values.forceNewClusterId | default (list (printf "revision-%d" .Release.Revision) (.quorate.live.metadata).uid | compact | join "-") }}
{{- end }}

{{/* Flag, variable, mounts and volumes for files that members and the archiver both read. */}}
{{- define "quorate.encryptionFlag" -}}
{{- with .Values.encryption }}{{ if .existingSecret }}--quorate-encryption-keys=/etc/etcd/encryption/{{ .filename | default "keys" }}{{ end }}{{ end }}
{{- end }}

{{- define "quorate.bucketCaVariable" -}}
{{- with .ca }}{{ if .existingSecret }}{ name: AWS_CA_BUNDLE, value: /etc/etcd/bucket-ca/{{ .filename | default "ca.crt" }} }{{ end }}{{ end }}
{{- end }}

{{/* Mounts and volumes of secrets, from a dict of volume names and secret names.
A volume NAME or NAME-tls is mounted at /etc/etcd/NAME. */}}
{{- define "quorate.secretMounts" -}}
{{- range $volume, $secret := . }}{{ if $secret }}
- { name: {{ $volume }}, mountPath: /etc/etcd/{{ trimSuffix "-tls" $volume }}, readOnly: true }
{{- end }}{{ end }}
{{- end }}

{{- define "quorate.secretVolumes" -}}
{{- range $volume, $secret := . }}{{ if $secret }}
- { name: {{ $volume }}, secret: { secretName: {{ quote $secret }} } }
{{- end }}{{ end }}
{{- end }}

{{/* Variables with the certificate for etcdctl and the program's commands. */}}
{{- define "quorate.certificateVariables" -}}
{{- with .Values.auth.client -}}
- { name: ETCDCTL_CACERT, value: /etc/etcd/client/{{ .caFilename }} }
- { name: ETCDCTL_CERT, value: /etc/etcd/client/{{ .certFilename }} }
- { name: ETCDCTL_KEY, value: /etc/etcd/client/{{ .certKeyFilename }} }
{{- end }}
{{- end }}

{{- define "quorate.pullSecrets" -}}
{{- $secrets := list }}
{{- range concat ((.Values.global).imagePullSecrets | default list) (.Values.image.pullSecrets | default list) }}
{{- $secrets = append $secrets (kindIs "map" . | ternary . (dict "name" .)) }}
{{- end }}
{{- with uniq $secrets }}imagePullSecrets: {{ toJson . }}{{ end }}
{{- end }}

{{/* Security context from values: (list . CONTEXT).
OpenShift assigns user and groups itself, and refuses pods that name others. */}}
{{- define "quorate.securityContext" -}}
{{- $root := index . 0 }}
{{- $context := index . 1 }}
{{- $adapt := ((($root.Values.global).compatibility).openshift).adaptSecurityContext | default "auto" }}
{{- if or (eq $adapt "force") (and (eq $adapt "auto") ($root.Capabilities.APIVersions.Has "security.openshift.io/v1")) }}
{{- $context = omit $context "runAsUser" "runAsGroup" "fsGroup" }}
{{- end }}
{{- dig "enabled" true $context | ternary (omit $context "enabled") dict | toYaml }}
{{- end }}

{{/* These defaults repeat values.yaml, which `helm upgrade --reuse-values` from an earlier chart does not read. */}}
{{- define "quorate.podSecurity" -}}
{{- $default := fromYaml "{ runAsNonRoot: true, runAsUser: 1000, runAsGroup: 1000, fsGroup: 1000, fsGroupChangePolicy: OnRootMismatch, seccompProfile: { type: RuntimeDefault } }" }}
{{- include "quorate.securityContext" (list . (.Values.podSecurityContext | default $default)) }}
{{- end }}

{{- define "quorate.containerSecurity" -}}
{{- $default := fromYaml "{ allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }" }}
{{- include "quorate.securityContext" (list . (.Values.containerSecurityContext | default $default)) }}
{{- end }}

{{/* Not empty if extraArgs or extraEnvVars name a limits file, which then replaces the chart's. */}}
{{- define "quorate.hasOwnLimitsFile" -}}
{{- range .Values.extraArgs }}{{ if regexMatch "^--?quorate-limits-file(=|$)" . }}true{{ end }}{{ end }}
{{- range .Values.extraEnvVars }}{{ if eq (toString .name) "ETCD_QUORATE_LIMITS_FILE" }}true{{ end }}{{ end }}
{{- end }}

{{/* Content of the limits file. A rule that is null was removed with --set. */}}
{{- define "quorate.limits" -}}
{{- $rules := dict }}
{{- range $name, $rule := .Values.limits }}{{ if $rule }}{{ $_ := set $rules $name $rule }}{{ end }}{{ end }}
{{- toYaml $rules }}
{{- end }}

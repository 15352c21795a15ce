{{/*
Refuses values that ask for protection which nothing gives: (list . POD-TEMPLATE). A warning in the notes would not do,
since Argo CD and `helm template` never show them. upgradeChecks does not skip this.
*/}}
{{- define "quorate.checkProtection" -}}
{{- $root := index . 0 }}
{{- $settings := include "quorate.settings" (index . 1) | fromJson }}
{{- $problems := cat (include "quorate.bitnamiProblems" $root) (include "quorate.idleValueProblems" $root) (include "quorate.fileNameProblems" $root) (include "quorate.settingProblems" (list $root $settings)) }}
{{- with trim $problems }}{{ fail . }}{{ end }}
{{- if and (include "quorate.lacksPeerChoice" (list $root $settings)) (include "quorate.beginsAuthentication" $root) }}
{{- fail (include "quorate.peerAdvice" $root) }}
{{- end }}
{{- end }}

{{/* What a pod template's flags and variables set, by the name of the flag, as JSON. Empty and false ones are left out. */}}
{{- define "quorate.settings" -}}
{{- $all := dict }}
{{- range .spec.containers }}
{{- range .env }}
{{- if hasPrefix "ETCD_" .name }}
{{- $_ := set $all (trimPrefix "ETCD_" .name | lower | replace "_" "-") (.valueFrom | empty | ternary .value "unknown") }}
{{- end }}
{{- end }}
{{- range .command }}
{{- $parts := regexReplaceAll "^-+" . "" | splitn "=" 2 }}
{{- $_ := set $all $parts._0 (contains "=" . | ternary $parts._1 "true") }}
{{- end }}
{{- end }}
{{- range $name, $value := $all }}
{{- if has ($value | default "" | lower) (list "" "false" "f" "0") }}{{ $_ := unset $all $name }}{{ end }}
{{- end }}
{{- toJson $all }}
{{- end }}

{{/* Values of Bitnami's chart that this one lacks. The schema lets them pass, because it cannot name a remedy. */}}
{{- define "quorate.bitnamiProblems" -}}
{{- range $path, $remedy := dict
  "auth.rbac.enabled" "auth.rbac.create=true enables authentication"
  "auth.rbac.allowNoneAuthentication" "auth.rbac.create=true enables authentication"
  "auth.token.enabled" "auth.token.type chooses the tokens"
  "auth.client.useAutoTLS" "auth.client.secureTransport=true generates certificates"
  "auth.peer.useAutoTLS" "auth.peer.secureTransport=true generates certificates"
  "auth.peer.enableAuthentication" "auth.peer.secureTransport=true always verifies the peers"
  "networkPolicy.allowExternalEgress" "only a NetworkPolicy of your own restricts egress"
  "networkPolicy.extraEgress" "only a NetworkPolicy of your own restricts egress"
  "service.loadBalancerSourceRanges" "service.annotations takes service.beta.kubernetes.io/load-balancer-source-ranges"
  "configuration" "extraArgs takes the same settings as flags"
  "existingConfigmap" "extraArgs takes the same settings as flags"
  "extraEnvVarsCM" "extraEnvVars takes variables with valueFrom"
  "extraEnvVarsSecret" "extraEnvVars takes variables with valueFrom"
  "usePasswordFiles" "auth.rbac.create=true always mounts the password as a file" }}
{{- $value := $.Values }}
{{- range splitList "." $path }}{{ $value = index ($value | default dict) . }}{{ end }}
{{- if not (kindIs "invalid" $value) }}
{{ $path }} is a value of Bitnami's chart: remove it. Here, {{ $remedy }}.
{{- end }}
{{- end }}
{{- end }}

{{/* Values that do nothing without another one. */}}
{{- define "quorate.idleValueProblems" -}}
{{- $auth := .Values.auth }}
{{- $token := $auth.token | default dict }}
{{- $policy := .Values.networkPolicy | default dict }}
{{- $isOpenToAll := ne (toString $policy.allowExternal) "false" }}
{{- $hasTls := or $auth.client.secureTransport $auth.peer.secureTransport }}
{{- $isJwt := eq (toString $token.type) "jwt" }}
{{- $password := "clients need no password: set auth.rbac.create=true" }}
{{- $clientTls := "the client port has no TLS: set auth.client.secureTransport=true" }}
{{- $network := "there is no network policy: set networkPolicy.enabled=true" }}
{{- $restriction := "every pod reaches the client port: set networkPolicy.enabled=true and networkPolicy.allowExternal=false" }}
{{- $idle := list }}
{{- /* Each row: the value, whether it is set, whether it takes effect, and the remedy. */}}
{{- range list
  (list "auth.rbac.rootPassword" $auth.rbac.rootPassword $auth.rbac.create $password)
  (list "auth.rbac.existingSecret" $auth.rbac.existingSecret $auth.rbac.create $password)
  (list "auth.rbac.generatePassword" $auth.rbac.generatePassword $auth.rbac.create $password)
  (list "auth.token.privateKey.existingSecret" ($token.privateKey).existingSecret $isJwt "tokens are not signed: set auth.token.type=jwt")
  (list "auth.token.ttl" (ne ($token.ttl | default "10m") "10m") $isJwt "simple tokens last as long as --auth-token-ttl says: set that in extraArgs, or auth.token.type=jwt")
  (list "auth.client.enableAuthentication" $auth.client.enableAuthentication $auth.client.secureTransport $clientTls)
  (list "auth.client.existingSecret" $auth.client.existingSecret $auth.client.secureTransport $clientTls)
  (list "auth.peer.existingSecret" $auth.peer.existingSecret $auth.peer.secureTransport "the peer port has no TLS: if the cluster has never started, set auth.peer.secureTransport=true")
  (list "certManager.enabled" (.Values.certManager).enabled $hasTls $clientTls)
  (list "certManager.issuerRef.name" ((.Values.certManager).issuerRef).name (or $hasTls (.Values.certManager).enabled) (printf "%s and certManager.enabled=true" $clientTls))
  (list "encryption.filename" (ne ((.Values.encryption).filename | default "keys") "keys") (.Values.encryption).existingSecret "the data is not encrypted: set encryption.existingSecret")
  (list "networkPolicy.allowExternal" (not $isOpenToAll) $policy.enabled $network)
  (list "networkPolicy.extraIngress" $policy.extraIngress $policy.enabled $network)
  (list "networkPolicy.ingressNSMatchLabels" $policy.ingressNSMatchLabels (not $isOpenToAll) $restriction)
  (list "networkPolicy.ingressNSPodMatchLabels" $policy.ingressNSPodMatchLabels (not $isOpenToAll) $restriction) }}
{{- if and (index . 1) (not (index . 2)) }}{{ $idle = append $idle (printf "%s=null" (index . 0)) }}
{{ index . 0 }} has no effect, and {{ index . 3 }}.
{{- end }}
{{- end }}
{{- /* --reuse-values brings back a value that is set to null. */}}
{{- with $idle }}
Or remove what has no effect. In an upgrade, replace --reuse-values by: --reset-then-reuse-values --set {{ join "," . }}
{{- end }}
{{- end }}

{{/* Names that the mounted secret cannot have, such as the defaults of Bitnami's chart. No member would start. */}}
{{- define "quorate.fileNameProblems" -}}
{{- if and .Values.auth.rbac.create (not .Values.auth.rbac.existingSecretPasswordKey) }}
auth.rbac.existingSecretPasswordKey is empty: set it to the key in the secret, by default etcd-root-password.
{{- end }}
{{- range $name, $port := pick .Values.auth "client" "peer" }}
{{- range $key, $generated := dict "certFilename" "tls.crt" "certKeyFilename" "tls.key" "caFilename" "ca.crt" }}
{{- $isRead := or (ne $key "caFilename") (eq $name "peer") $port.enableAuthentication $.Values.backup.to }}
{{- if not (and $port.secureTransport $isRead) }}
{{- else if not (get $port $key) }}
auth.{{ $name }}.{{ $key }} is empty: set it to the key in the secret, by default {{ $generated }}.
{{- else if and (not $port.existingSecret) (ne (get $port $key) $generated) }}
auth.{{ $name }}.{{ $key }} names no file of the generated secret: set it to {{ $generated }}, or set auth.{{ $name }}.existingSecret.
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* Flags and variables that undo the values, or need one: (list . SETTINGS) */}}
{{- define "quorate.settingProblems" -}}
{{- $values := (index . 0).Values }}
{{- $settings := index . 1 }}
{{- $auth := $values.auth }}
{{- $isProtected := or $auth.rbac.create $auth.client.secureTransport $auth.peer.secureTransport ($values.encryption).existingSecret (($auth.token).privateKey).existingSecret }}
{{- if and $isProtected (get $settings "config-file") }}
--config-file and ETCD_CONFIG_FILE make the members ignore the values under auth and encryption: give the file's settings as flags in extraArgs.
{{- end }}
{{- range $port, $prefix := dict "client" "" "peer" "peer-" }}
{{- $urls := get $settings (printf "listen-%s-urls" $port) }}
{{- /* The metrics port uses the certificate of the client port. */}}
{{- if eq $port "client" }}{{ $urls = cat $urls (get $settings "listen-metrics-urls") (get $settings "listen-client-http-urls") }}{{ end }}
{{- if not (regexMatch "https://|unknown" $urls) }}
{{- if (get $auth $port).secureTransport }}
auth.{{ $port }}.secureTransport has no effect: remove listen-{{ $port }}-urls from extraArgs and extraEnvVars.
{{- else }}
{{- range list "auto-tls" "cert-file" "client-cert-auth" "trusted-ca-file" }}
{{- if get $settings (print $prefix .) }}
{{ $prefix }}{{ . }} in extraArgs or extraEnvVars has no effect, and the {{ $port }} port has no TLS: remove it, and {{ if $prefix }}if the cluster has never started, {{ end }}set auth.{{ $port }}.secureTransport=true.
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* Not empty if these settings ask clients for a password or a certificate. */}}
{{- define "quorate.authenticates" -}}
{{- if pick . "quorate-root-password-file" "root-password" "root-password-file" "client-cert-auth" "trusted-ca-file" }}true{{ end }}
{{- end }}

{{/* Not empty if any pod could get round authentication at the peer port, and nobody has chosen so: (list . SETTINGS) */}}
{{- define "quorate.lacksPeerChoice" -}}
{{- $root := index . 0 }}
{{- $settings := index . 1 }}
{{- /* extraArgs can add a plain URL, or take away the CA, or the names that tell members from clients of the same CA. */}}
{{- $verifies := and (not (contains "http://" (get $settings "listen-peer-urls"))) (get $settings "peer-trusted-ca-file") (pick $settings "peer-cert-allowed-hostname" "peer-cert-allowed-cn") }}
{{- $enabled := ($root.Values.networkPolicy).enabled }}
{{- $hasChosen := or $enabled (and (kindIs "bool" $enabled) (not (include "quorate.hasEarlierDefaults" $root))) }}
{{- if and (include "quorate.authenticates" $settings) (not $verifies) (not $hasChosen) }}true{{ end }}
{{- end }}

{{/* Not empty if --reuse-values or a copied values.yaml brings the defaults of a chart up to 0.11.0. Its
networkPolicy.enabled=false looks like a choice, but comes with a value that this chart has no default for. Helm keeps
both through any number of upgrades with --reuse-values, so a release of the last chart may still have them. */}}
{{- define "quorate.hasEarlierDefaults" -}}
{{- if eq (toString .Values.exclusiveSelectors) "false" }}true{{ end }}
{{- end }}

{{/* Not empty unless the cluster has authentication already: its upgrades must go on. */}}
{{- define "quorate.beginsAuthentication" -}}
{{- if .quorate.live }}
{{- if not (include "quorate.authenticates" (include "quorate.settings" .quorate.live.spec.template | fromJson)) }}true{{ end }}
{{- else if .Release.IsInstall }}true
{{- /* An upgrade finds no StatefulSet after "Grow the volumes", and when a parent chart gets this one. */}}
{{- else if and .quorate.isOnline (not (lookup "v1" "ConfigMap" .Release.Namespace (printf "%s-bootstrap" .quorate.name))) }}true
{{- end }}
{{- end }}

{{/* Peer TLS is advised only where it can still be chosen: the data holds the members' addresses. */}}
{{- define "quorate.peerAdvice" -}}
authentication does not protect the peer port, where every pod could read and change all data.
Set networkPolicy.enabled=true, which lets only members reach it. Policies add up, so this one opens the client and metrics ports where yours deny them.
Or set networkPolicy.enabled=false, if you close the port otherwise or accept the risk.
{{- if include "quorate.hasEarlierDefaults" . }}
Here false does not count, since your values include the defaults of an earlier chart: use --reset-then-reuse-values instead of --reuse-values, or delete exclusiveSelectors from your file.
{{- end }}
{{- if .Values.auth.peer.secureTransport }}
Or remove the settings of the peer port from extraArgs, which keep its TLS from verifying the members.
{{- else if not (or .quorate.live (include "quorate.existingClaim" .)) }}
Or, if the cluster has never started, set auth.peer.secureTransport=true.
{{- end }}
{{- end }}

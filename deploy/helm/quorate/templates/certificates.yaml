{{- /* Two certificates of one CA: NAME-tls for the members, NAME-client-tls for programs.
The second has no common name, so that clients authenticate as users. */}}
{{- if include "quorate.needsCertificates" . }}
{{- $name := include "quorate.name" . }}
{{- $names := include "quorate.certificateNames" . | fromJsonArray }}
{{- $clientNames := list (printf "client.%s.%s" $name .Release.Namespace) }}
{{- if .Values.certManager.enabled }}
{{- range list (list "tls" $names) (list "client-tls" $clientNames) }}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}-{{ index . 0 }}
  labels: {{- include "quorate.labels" $ | nindent 4 }}
spec:
  secretName: {{ $name }}-{{ index . 0 }}
  issuerRef: {{- toYaml $.Values.certManager.issuerRef | nindent 4 }}
  usages: [digital signature, key encipherment, server auth, client auth]
  dnsNames: {{- index . 1 | toYaml | nindent 4 }}
  {{- if has "localhost" (index . 1) }}
  ipAddresses: [127.0.0.1]
  {{- end }}
---
{{- end }}
{{- else }}
{{- if not .quorate.isOnline }}
{{- fail "this rendering cannot see the cluster (helm template, Argo CD), so it would generate another CA each time. Set certManager.enabled, or existingSecret under auth.client and auth.peer. For a preview use --dry-run=server" }}
{{- end }}
{{- /* The CA's key is not kept, so a missing certificate cannot be issued again. NOTES.txt reports that of the clients. */}}
{{- $secret := printf "%s-tls" $name }}
{{- $data := dict }}
{{- if not (lookup "v1" "Secret" .Release.Namespace $secret) }}
{{- $isTrusted := lookup "v1" "Secret" .Release.Namespace (printf "%s-client-tls" $name) }}
{{- range (((.quorate.live.spec).template).spec).volumes }}{{ if eq ((.secret).secretName | default "") $secret }}{{ $isTrusted = true }}{{ end }}{{ end }}
{{- if and $isTrusted (include "quorate.hasChecks" .) }}
{{- fail (printf "the secret %s is missing, and members and clients would not trust a new CA: restore it. (upgradeChecks=false generates a new CA; then restart all pods at once, and give clients the new %s-client-tls.)" $secret $name) }}
{{- end }}
{{- $authority := genCA (printf "%s-ca" $name) 3650 }}
{{- range $suffix, $pair := dict
  "tls" (genSignedCert "" (list "127.0.0.1") $names 3650 $authority)
  "client-tls" (genSignedCert "" list $clientNames 3650 $authority) }}
{{- $_ := set $data $suffix (dict "ca.crt" (b64enc $authority.Cert) "tls.crt" (b64enc $pair.Cert) "tls.key" (b64enc $pair.Key)) }}
{{- end }}
{{- end }}
{{- range $suffix, $files := $data }}
apiVersion: v1
kind: Secret
metadata: {{- include "quorate.secretMetadata" (list $ (printf "%s-%s" $name $suffix)) | nindent 2 }}
type: kubernetes.io/tls
data: {{- toYaml $files | nindent 2 }}
---
{{- end }}
{{- end }}
{{- end }}

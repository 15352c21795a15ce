{{- /* The chart of 235b9f2 gave its secrets no policy, so Helm would delete them when no template names them.
The first upgrade from it adds the policy. */}}
{{- $name := include "quorate.name" . }}
{{- if and .quorate.live (not (hasKey (.quorate.live.metadata.annotations | default dict) "quorate/chart")) }}
{{- range list $name (printf "%s-tls" $name) (printf "%s-client-tls" $name) }}
{{- $secret := lookup "v1" "Secret" $.Release.Namespace . }}
{{- if eq (get (($secret.metadata).annotations | default dict) "meta.helm.sh/release-name") $.Release.Name }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ . }}
  labels: {{- toYaml $secret.metadata.labels | nindent 4 }}
  annotations: { helm.sh/resource-policy: keep }
type: {{ $secret.type }}
data: {{- toYaml $secret.data | nindent 2 }}
---
{{- end }}
{{- end }}
{{- end }}

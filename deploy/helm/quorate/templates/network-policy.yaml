{{- $policy := .Values.networkPolicy | default dict }}
{{- if $policy.enabled }}
{{- $name := include "quorate.name" . }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  podSelector: &members
    matchLabels: {{- include "quorate.labels" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{ port: 2380 }]
      from: [{ podSelector: *members }]
    - ports: [{ port: 2379 }]
      {{- if not (dig "allowExternal" true $policy) }}
      from:
        - podSelector: *members
        - podSelector: { matchLabels: { app.kubernetes.io/name: {{ $name }}-backup } }
        - podSelector: { matchLabels: { {{ $name }}-client: 'true' } }
        {{- with $policy.ingressNSMatchLabels }}
        - namespaceSelector: { matchLabels: {{ toJson . }} }
          podSelector: { matchLabels: {{ $policy.ingressNSPodMatchLabels | default dict | toJson }} }
        {{- end }}
      {{- end }}
    - ports: [{ port: 2381 }]
    {{- with $policy.extraIngress }}{{ toYaml . | nindent 4 }}{{ end }}
{{- end }}

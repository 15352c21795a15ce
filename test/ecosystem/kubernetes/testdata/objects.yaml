# Objects of many kinds, with values that are easy to get wrong: zeros behind pointers, unions, odd texts, large numbers.
apiVersion: v1
kind: List
items:
  - { apiVersion: v1, kind: Namespace, metadata: { name: shop } }
  - apiVersion: v1
    kind: ConfigMap
    metadata: { name: settings, namespace: shop, labels: { a10: x, a9: "", B: "1", a_b: "on" } }
    immutable: false
    binaryData: { blob: AAEC/w== }
    data:
      colour: green
      empty: ""
      date: "2026-01-02"
      clock: "1:30"
      hash: "5e9999"
      script: "  indented\nline\n\n"
      spaces: "ends with a space \nand goes on"
      escapes: "tab\t \e[2J é 日本 😀"
      long: "one: two three four five six seven eight nine ten eleven twelve  thirteen it's fourteen fifteen sixteen seventeen eighteen nineteen twenty twenty-one"
      longer: "\tone two three four five six seven eight nine ten eleven twelve thirteen  fourteen  fifteen  sixteen seventeen"
  - { apiVersion: v1, kind: Secret, metadata: { name: login, namespace: shop }, stringData: { password: hunter2, none: "" } }
  - apiVersion: apps/v1
    kind: Deployment
    metadata: { name: web, namespace: shop }
    spec:
      replicas: 2
      strategy: { rollingUpdate: { maxUnavailable: 0, maxSurge: 50% } }
      selector: &selector { matchLabels: { app: web } }
      template: &template
        metadata: { labels: { app: web } }
        spec:
          automountServiceAccountToken: false
          terminationGracePeriodSeconds: 0
          securityContext: { runAsUser: 0, supplementalGroups: [0, 7] }
          volumes: [{ name: settings, configMap: { name: settings } }, { name: scratch, emptyDir: {} }]
          containers:
            - name: web
              image: web:1
              env: [{ name: PASSWORD, valueFrom: { secretKeyRef: { name: login, key: password } } }]
              ports: [{ name: http, containerPort: 80 }]
              resources: { limits: { cpu: 500m, memory: 1Gi } }
              readinessProbe: { httpGet: { port: http } }
              livenessProbe: { grpc: { port: 81 } }
  - apiVersion: apps/v1
    kind: StatefulSet
    metadata: { name: db, namespace: shop }
    spec:
      serviceName: web
      selector: *selector
      template: *template
      volumeClaimTemplates: [{ metadata: { name: data }, spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Gi } } } }]
  - { apiVersion: apps/v1, kind: DaemonSet, metadata: { name: agent, namespace: shop }, spec: { selector: *selector, template: *template } }
  - apiVersion: batch/v1
    kind: Job
    metadata: { name: once, namespace: shop }
    spec: &job { backoffLimit: 0, template: { spec: { restartPolicy: Never, containers: [{ name: job, image: job }] } } }
  - { apiVersion: batch/v1, kind: CronJob, metadata: { name: yearly, namespace: shop }, spec: { schedule: "0 0 1 1 *", suspend: true, jobTemplate: { spec: *job } } }
  - { apiVersion: v1, kind: Service, metadata: { name: web, namespace: shop }, spec: { type: NodePort, selector: { app: web }, ports: [{ port: 80, targetPort: http }] } }
  - { apiVersion: v1, kind: Node, metadata: { name: one }, spec: { taints: [{ key: a, effect: NoSchedule }] } }
  - { apiVersion: v1, kind: PersistentVolume, metadata: { name: disk }, spec: { capacity: { storage: 1Gi }, accessModes: [ReadWriteOnce], hostPath: { path: /data } } }
  - { apiVersion: v1, kind: ResourceQuota, metadata: { name: quota, namespace: shop }, spec: { hard: { pods: "50" } } }
  - { apiVersion: v1, kind: LimitRange, metadata: { name: range, namespace: shop }, spec: { limits: [{ type: Container, max: { cpu: "2" } }] } }
  - { apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: { name: web, namespace: shop }, spec: { minAvailable: 0, selector: {} } }
  - apiVersion: autoscaling/v2
    kind: HorizontalPodAutoscaler
    metadata: { name: web, namespace: shop }
    spec: { maxReplicas: 3, scaleTargetRef: { apiVersion: apps/v1, kind: Deployment, name: web } }
  - apiVersion: networking.k8s.io/v1
    kind: Ingress
    metadata: { name: web, namespace: shop }
    spec: { rules: [{ host: shop.example, http: { paths: [{ path: /, pathType: Prefix, backend: { service: { name: web, port: { number: 80 } } } }] } }] }
  - { apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: { name: open, namespace: shop }, spec: { podSelector: {}, ingress: [{}] } }
  - { apiVersion: rbac.authorization.k8s.io/v1, kind: Role, metadata: { name: nothing, namespace: shop } }
  - { apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: { name: fast }, provisioner: example.com/disk }
  - { apiVersion: storage.k8s.io/v1, kind: CSIDriver, metadata: { name: disk.example.com }, spec: {} }
  - { apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: { name: low }, value: -5 }
  - { apiVersion: node.k8s.io/v1, kind: RuntimeClass, metadata: { name: small }, handler: small }
  - { apiVersion: resource.k8s.io/v1, kind: DeviceClass, metadata: { name: gpu }, spec: { config: [{ opaque: { driver: example.com, parameters: { a: [1, 2.5] } } }] } }
  - apiVersion: admissionregistration.k8s.io/v1
    kind: ValidatingAdmissionPolicy
    metadata: { name: always }
    spec:
      matchConstraints: { resourceRules: [{ apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods] }] }
      validations: [{ expression: "true" }]
  - apiVersion: apiextensions.k8s.io/v1
    kind: CustomResourceDefinition
    metadata: { name: widgets.example.com }
    spec:
      group: example.com
      scope: Namespaced
      names: { plural: widgets, kind: Widget }
      versions:
        - name: v1
          served: true
          storage: true
          subresources: { status: {} }
          additionalPrinterColumns: [{ name: Size, type: integer, jsonPath: .spec.size }]
          selectableFields: [{ jsonPath: .spec.size }]
          schema: &schema
            openAPIV3Schema:
              type: object
              properties:
                spec:
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  properties:
                    size: { type: integer, minimum: 0.5, default: 1 }
                    tags: { type: array, items: { type: string, enum: [a, b] } }
                    notes: { type: object, additionalProperties: { type: string } }
  - apiVersion: apiextensions.k8s.io/v1
    kind: CustomResourceDefinition
    metadata: { name: gadgets.example.com }
    spec:
      group: example.com
      scope: Cluster
      names: { plural: gadgets, kind: Gadget }
      conversion: { strategy: Webhook, webhook: { conversionReviewVersions: [v1], clientConfig: { service: { namespace: shop, name: web } } } }
      versions:
        - { name: v1, served: true, storage: true, schema: *schema, additionalPrinterColumns: [{ name: Size, type: integer, jsonPath: .spec.size }] }
        - { name: v2, served: false, storage: false, schema: { openAPIV3Schema: { type: object } } }

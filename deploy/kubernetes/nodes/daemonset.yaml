# One agent per node. Applications reach their own node's agent at
# https://regent-agent.regent:7420.
apiVersion: v1
kind: Service
metadata:
  name: regent-agent
spec:
  internalTrafficPolicy: Local
  selector: {app.kubernetes.io/name: regent-agent}
  ports:
  - {name: http, port: 7420}
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: regent-agent
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: regent-agent}
  template:
    metadata:
      labels: {app.kubernetes.io/name: regent-agent}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
      - name: regent-agent
        image: regent
        command: [regent-agent, --config, /etc/regent/regent-agent.yaml, --id, $(POD_NAME)]
        env:
        - name: POD_NAME
          valueFrom: {fieldRef: {fieldPath: metadata.name}}
        ports:
        - {name: http, containerPort: 7420}
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
        readinessProbe:
          httpGet: {path: /health, port: http, scheme: HTTPS}
          periodSeconds: 5
        livenessProbe:
          httpGet: {path: '/health?live', port: http, scheme: HTTPS}
          periodSeconds: 10
          timeoutSeconds: 5
          failureThreshold: 6
        resources:
          requests: {cpu: 50m, memory: 64Mi}
        volumeMounts:
        - {name: state, mountPath: /var/lib/regent-agent}
        - {name: config, mountPath: /etc/regent}
        - {name: pki, mountPath: /pki}
        - {name: tokens, mountPath: /tokens}
        - {name: tmp, mountPath: /tmp}
      volumes:
      - {name: state, emptyDir: {}}
      - {name: config, configMap: {name: regent-agent}}
      - name: pki
        csi:
          driver: csi.cert-manager.io
          readOnly: true
          volumeAttributes:
            csi.cert-manager.io/issuer-name: regent
            csi.cert-manager.io/uri-sans: spiffe://regent/agent/eu/${POD_NAME}
            csi.cert-manager.io/dns-names: regent-agent.regent
            csi.cert-manager.io/key-usages: digital signature,server auth,client auth
            csi.cert-manager.io/fs-group: "65532"
      - {name: tokens, secret: {secretName: regent-tokens, defaultMode: 0440}}
      - {name: tmp, emptyDir: {}}

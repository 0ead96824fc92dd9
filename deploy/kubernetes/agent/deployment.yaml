apiVersion: apps/v1
kind: Deployment
metadata:
  name: regent-scaler
spec:
  replicas: 1
  # In a rolling update, the new pod would wait for the old one with the same id.
  strategy: {type: Recreate}
  selector:
    matchLabels: {app.kubernetes.io/name: regent-scaler}
  template:
    metadata:
      labels: {app.kubernetes.io/name: regent-scaler}
    spec:
      serviceAccountName: regent-scaler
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
        command: [regent-agent, --config, /etc/regent/regent-agent.yaml]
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
        - {name: tmp, mountPath: /tmp}
      volumes:
      - {name: state, emptyDir: {}}
      - {name: config, configMap: {name: regent-scaler}}
      - {name: pki, secret: {secretName: regent-scaler, defaultMode: 0440}}
      - {name: tmp, emptyDir: {}}

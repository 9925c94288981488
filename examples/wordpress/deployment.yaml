# Two pods, so that draining a node does not take WordPress down. Uploads are on a shared volume. The code comes from
# the image, so build plugins and themes into your own image (DISALLOW_FILE_MODS).
apiVersion: apps/v1
kind: Deployment
metadata:
  name: wordpress
  labels:
    app.kubernetes.io/name: wordpress
spec:
  replicas: 2
  selector:
    matchLabels:
      app.kubernetes.io/name: wordpress
  template:
    metadata:
      labels:
        app.kubernetes.io/name: wordpress
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        # The image's www-data user.
        runAsUser: 33
        runAsGroup: 33
        fsGroup: 33
        seccompProfile:
          type: RuntimeDefault
        # Allow Apache to listen on port 80 as a non-root user.
        sysctls:
          - name: net.ipv4.ip_unprivileged_port_start
            value: "0"
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: wordpress
      containers:
        - name: wordpress
          image: docker.io/library/wordpress:7.2.0-php8.3-apache
          env:
            # The runbook create-database writes the Secret wordpress-db.
            - name: DB_HOST
              valueFrom:
                secretKeyRef:
                  name: wordpress-db
                  key: host
            - name: DB_PORT
              valueFrom:
                secretKeyRef:
                  name: wordpress-db
                  key: port
            - name: WORDPRESS_DB_HOST
              value: $(DB_HOST):$(DB_PORT)
            - name: WORDPRESS_DB_NAME
              valueFrom:
                secretKeyRef:
                  name: wordpress-db
                  key: database
            - name: WORDPRESS_DB_USER
              valueFrom:
                secretKeyRef:
                  name: wordpress-db
                  key: user
            - name: WORDPRESS_DB_PASSWORD
              valueFrom:
                secretKeyRef:
                  name: wordpress-db
                  key: password
            - name: WORDPRESS_CONFIG_EXTRA
              value: |
                define('MYSQL_CLIENT_FLAGS', MYSQLI_CLIENT_SSL | MYSQLI_CLIENT_SSL_DONT_VERIFY_SERVER_CERT);
                define('UPLOADS', 'uploads');
                define('DISALLOW_FILE_MODS', true);
          # Both pods must have the same keys and salts, or a login on one is not valid on the other.
          envFrom:
            - secretRef:
                name: wordpress-salts
          ports:
            - name: http
              containerPort: 80
          # Probe a static file. Taking the pod out of service would not help during a database outage.
          startupProbe:
            httpGet:
              path: /wp-includes/images/blank.gif
              port: http
            periodSeconds: 2
            failureThreshold: 60
          readinessProbe:
            httpGet:
              path: /wp-includes/images/blank.gif
              port: http
            periodSeconds: 5
            timeoutSeconds: 3
          livenessProbe:
            httpGet:
              path: /wp-includes/images/blank.gif
              port: http
            periodSeconds: 20
            timeoutSeconds: 5
            failureThreshold: 6
          resources:
            requests:
              cpu: 100m
              memory: 192Mi
            limits:
              cpu: "2"
              memory: 512Mi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: program
              mountPath: /var/www/html
            - name: uploads
              mountPath: /var/www/html/uploads
      volumes:
        - name: program
          emptyDir:
            sizeLimit: 512Mi
        - name: uploads
          persistentVolumeClaim:
            claimName: wordpress-uploads

# MySQL, Router and the stand-in for Oracle's operator in one image, for tests and trials (see README.md).
# It is based on the step image. Build it from the repository root, with the MySQL version as its tag:
#   docker build -f images/mysql-local/Dockerfile -t registry.invalid/tiphys/mysql-local:9.7.4 .
ARG STEP=registry.invalid/tiphys/step:0.11.0

FROM ${STEP} AS mysql
USER 0:0
RUN apt-get update -qq && apt-get install -qq --no-install-recommends tini >/dev/null && rm -rf /var/lib/apt/lists/*
WORKDIR /src
COPY tiphys/__init__.py ./tiphys/
COPY tiphys/local/__init__.py ./tiphys/local/
COPY tiphys/local/mysql ./tiphys/local/mysql
COPY tiphys/local/process ./tiphys/local/process
ENV TIPHYS_CACHE=/opt/mysql
ARG MYSQL=9.7.4
# Debian updates its packages, so check that the MySQL version matches the tag. Keep only the programs that pods run.
# Include no certificates, because all servers would share them. Each server generates its own at its first start.
RUN python -m tiphys.local.mysql.packages && \
    grep -q "\"mysql\": \"${MYSQL}\"" /opt/mysql/mysql/packages.json || { \
        echo "Debian has another MySQL than ${MYSQL}: build with --build-arg MYSQL=... and that tag" >&2; \
        cat /opt/mysql/mysql/packages.json >&2; exit 1; } && \
    cd /opt/mysql/mysql/root/usr && rm -rf share/perl* share/doc share/man share/gdb share/locale && \
    find bin ! -type d ! -name mysql ! -name mysqladmin ! -name mysqldump ! -name mysqlbinlog ! -name 'mysqlrouter*' \
        -delete && \
    rm -f /opt/mysql/*.lock /opt/mysql/mysql-data/*/*.pem && \
    chmod 0755 /opt/mysql/mysql-data && chown -R 65532:65532 /opt/mysql/mysql-data
RUN chmod 0755 /opt/mysql/mysql

FROM ${STEP}
ARG MYSQL=9.7.4
LABEL org.opencontainers.image.title="Tiphys mysql-local" \
      org.opencontainers.image.description="MySQL, Router and a stand-in for Oracle's operator, for tests and trials" \
      org.opencontainers.image.source="https://github.com/tiphys/tiphys" \
      org.opencontainers.image.licenses="Apache-2.0 AND GPL-2.0-only" \
      org.opencontainers.image.version="${MYSQL}"
USER 0:0
# MySQL looks up the user name of socket clients, so the UID needs a passwd entry.
RUN echo 'mysql:x:65532:65532:MySQL:/tmp:/usr/sbin/nologin' >>/etc/passwd && echo 'mysql:x:65532:' >>/etc/group
COPY --from=mysql /usr/bin/tini /usr/bin/
COPY --from=mysql /opt/mysql /opt/mysql
COPY tiphys/__init__.py /opt/mysql-local/tiphys/
COPY tiphys/local /opt/mysql-local/tiphys/local
COPY images/mysql-local/tiphys-mysql /usr/local/bin/
ENV PATH=/opt/mysql/bin:$PATH PYTHONPATH=/opt/mysql-local TIPHYS_CACHE=/opt/mysql \
    MYSQL_UNIX_PORT=/var/run/mysqld/mysql.sock
RUN python -c 'from pathlib import Path; from tiphys.local.mysql.packages import find; \
from tiphys.local.containers.images import write_clients; write_clients(find(), Path("/opt/mysql/bin"))' && \
    python -m compileall -q /opt/mysql-local
WORKDIR /
USER 65532:65532
ENTRYPOINT ["tiphys-mysql"]
CMD ["operator"]

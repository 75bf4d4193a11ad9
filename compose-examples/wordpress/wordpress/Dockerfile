FROM debian:bookworm-slim
RUN apt-get update \
    && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
        apache2 curl libapache2-mod-php wordpress wordpress-theme-twentytwentythree \
    && rm -rf /var/lib/apt/lists/*
COPY site.conf /etc/apache2/sites-available/000-default.conf
COPY wp-config.php /usr/share/wordpress/
COPY install.php /usr/local/lib/
RUN chown -R www-data: /var/lib/wordpress/wp-content
EXPOSE 80
# On WINCH, Apache completes open requests before it stops.
STOPSIGNAL SIGWINCH
# Install before Apache listens. Otherwise the first visitor could become the administrator.
CMD ["sh", "-c", "runuser -u www-data php /usr/local/lib/install.php && . /etc/apache2/envvars && rm -f $APACHE_PID_FILE && exec apache2 -DFOREGROUND"]

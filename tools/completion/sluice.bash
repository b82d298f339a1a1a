# Bash completion for the `sluice` command. Subcommands, options and values are read from its help.

# Prints the option names of a subcommand.
_sluice_options() {
    "$1" "${@:2}" --help 2>/dev/null | sed -n 's/^  \(-[^ ]*\).*/\1/p' | tr ',' '\n'
}

# Prints the allowed values of option $1, which the help lists in braces: --sasl TEXT:{none,anonymous,plain}
_sluice_values() {
    [[ $1 =~ ^[a-z-]+$ ]] || return
    "${@:2}" --help 2>/dev/null | tr '\n' '~' | sed 's/~    */ /g' | tr '~' '\n' |
        sed -n "s/^  \([^ ]*,\)\{0,1\}$1[, ][^{]*{\([^}]*\)}.*/\2/p" | tr ',' '\n'
}

_sluice_subcommands() {
    "$@" --help 2>/dev/null | sed -n '/^Subcommands:/,$s/^  \([a-z]*\) .*/\1/p'
}

_sluice() {
    local program=${COMP_WORDS[0]} word=${COMP_WORDS[COMP_CWORD]} previous=${COMP_WORDS[COMP_CWORD-1]}
    local subcommand=${COMP_WORDS[1]} first=2
    local called=("$program" "$subcommand")
    COMPREPLY=()
    if [ "$COMP_CWORD" = 1 ] || [ "$subcommand" = help ]; then
        mapfile -t COMPREPLY < <(compgen -W "$(_sluice_subcommands "$program") help --help --version" -- "$word")
        return
    fi
    if [[ $subcommand =~ ^(channel|rabbitmq)$ ]]; then
        if [ "$COMP_CWORD" = 2 ]; then
            mapfile -t COMPREPLY < <(compgen -W "$(_sluice_subcommands "${called[@]}") --help" -- "$word")
            return
        fi
        called+=("${COMP_WORDS[2]}") first=4
        [ "$subcommand" = channel ] || first=3
    fi
    if [ "$subcommand" = node ]; then
        if [ "$COMP_CWORD" = 2 ] && [[ $word != -* ]]; then
            mapfile -t COMPREPLY < <(compgen -W "$(_sluice_subcommands "${called[@]}")" -- "$word")
            return
        fi
        [[ ${COMP_WORDS[2]} == -* ]] || called+=("${COMP_WORDS[2]}")
    fi
    case $previous in
        -f | --*file | --html | --users | --*tls-ca | --*tls-cert | --*tls-key | --tls-client-ca | --listen-tls)
            mapfile -t COMPREPLY < <(compgen -f -- "$word")
            return ;;
        --*)
            local values
            values=$(_sluice_values "$previous" "${called[@]}")
            if [ -n "$values" ]; then
                mapfile -t COMPREPLY < <(compgen -W "$values" -- "$word")
                return
            fi ;;
    esac
    if [[ $word == -* ]]; then
        mapfile -t COMPREPLY < <(compgen -W "$(_sluice_options "${called[@]}")" -- "$word")
    elif [[ $subcommand =~ ^(audit|passwd)$ ]]; then
        mapfile -t COMPREPLY < <(compgen -f -- "$word")
    elif [[ $subcommand =~ ^(send|recv|move|channel|bench|probe|rabbitmq)$ ]] && [ "$COMP_CWORD" -ge "$first" ]; then
        mapfile -t COMPREPLY < <(compgen -W 'amqp://localhost/ amqps:// ws:// wss://' -- "$word")
    fi
}

complete -o nosort -F _sluice sluice 2>/dev/null || complete -F _sluice sluice

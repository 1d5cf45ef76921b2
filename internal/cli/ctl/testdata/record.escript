#!/usr/bin/env escript
%% Prints the options and columns of every command of an installed RabbitMQ, one command a line. No node is needed.
%%
%%   escript record.escript /usr/lib/rabbitmq/lib/rabbitmq_server-3.10.8 >rabbitmq-3.10.8.tsv
%%
%% The fields are the command, its tools, its options as name:type:letter, and its columns.
-mode(compile).

main([Home]) ->
    Dir = string:trim(os:cmd("mktemp -d")),
    {ok, Sections} = escript:extract(Home ++ "/escript/rabbitmqctl", []),
    {ok, _} = zip:extract(proplists:get_value(archive, Sections), [{cwd, Dir}]),
    [zip:extract(Plugin, [{cwd, Dir}]) || Plugin <- filelib:wildcard(Home ++ "/plugins/*.ez")],
    Files = filelib:wildcard(Dir ++ "/**/*.beam") ++ filelib:wildcard(Home ++ "/plugins/*/ebin/*.beam"),
    code:add_pathsz(lists:usort([filename:dirname(File) || File <- Files])),
    Pattern = "(Elixir\\.RabbitMQ\\.CLI\\.(\\w+)\\.Commands\\.(\\w+)Command)\\.beam",
    Found = [re:run(File, Pattern, [{capture, all_but_first, binary}]) || File <- Files],
    Parser = 'Elixir.RabbitMQ.CLI.Core.Parser',
    io:put_chars(line("*", [], options(Parser:default_switches(), Parser:default_aliases()), [])),
    io:put_chars(lists:usort([command(binary_to_atom(M), Tool, Name) || {match, [M, Tool, Name]} <- Found])),
    file:del_dir_r(Dir).

command(Module, Tool, Name) ->
    {module, _} = code:ensure_loaded(Module),
    Tools = case optional(Module, scopes) of
        [] -> [string:lowercase(Tool)];
        Scopes -> [atom_to_list(Scope) || Scope <- Scopes]
    end,
    Options = options(optional(Module, switches), optional(Module, aliases)),
    line('Elixir.Macro':underscore(Name), Tools, Options, columns(Module)).

options(Switches, Aliases) ->
    [io_lib:format("~s:~s:~s", [string:replace(atom_to_list(Name), "_", "-", all), Type,
                                [atom_to_list(Letter) || {Letter, Long} <- Aliases, Long == Name]])
     || {Name, Type} <- lists:usort(Switches)].

%% Some commands name their columns only in their help.
columns(Module) ->
    Help = [if is_tuple(Row) -> tuple_to_list(Row); true -> Row end || Row <- optional(Module, usage_additional)],
    Named = [string:lexemes(lists:last(re:split(Text, "one of|: ")), ", ") || [<<"<column>">>, Text] <- Help],
    lists:usort(lists:append(Named) ++ [atom_to_binary(Key) || Key <- optional(Module, info_keys)]).

optional(Module, Function) ->
    case erlang:function_exported(Module, Function, 0) andalso Module:Function() of
        List when is_list(List) -> List;
        _ -> []
    end.

line(Name, Tools, Options, Columns) ->
    iolist_to_binary([Name, [[$\t | lists:join(" ", Field)] || Field <- [Tools, Options, Columns]], $\n]).
